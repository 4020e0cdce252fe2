// Numeric kernel settings of the calling thread's network namespace.
//
// A setting is named by its path below /proc/sys/net, such as "ipv4/ip_forward". [any-thread]
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace skep::net {

using Sysctls = std::map<std::string, int>;

// Reads a sysctl's value. Returns nullopt if the kernel has no such setting.
std::optional<int> read_sysctl(const std::string& name);

// Throws sdk::Failure for the first setting that can't be written.
void write_sysctls(const Sysctls& settings);

// The settings that switch IPv6 off on a link. None if the kernel has no IPv6 there.
Sysctls without_ipv6(const std::string& link);

// Returns one message for each of `settings` whose value in the kernel differs.
std::vector<std::string> sysctl_drift(const Sysctls& settings);

}  // namespace skep::net
