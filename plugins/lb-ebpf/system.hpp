// Operating system helpers other than eBPF: descriptors, errors as sdk::Failure, IPv4 addresses,
// and running code in a task's network namespace.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "sdk/os/descriptor.hpp"

namespace skep::lb_ebpf {

// Returns the result of a system or libbpf call. If it is negative, throws "can't ACTION: errno".
int checked(int result, std::string_view action);

// Replaces the content of the file at `path` with `number`, as text.
void write_number(const std::string& path, uint32_t number);

// Parses an address into network byte order, ignoring any "/PREFIX". SKEP_E_INVALID unless IPv4.
uint32_t ipv4_address(const std::string& text);

// IPv4 addresses with a common prefix.
struct Range {
  uint32_t address = 0;  // the first, in network byte order
  uint32_t prefix = 0;   // bits
  uint32_t mask() const;
  auto operator<=>(const Range&) const = default;
};
using Ranges = std::set<Range>;

// Parses "ADDRESS/PREFIX" into the range that contains the address. Requires: the SDK has checked
// the syntax. SKEP_E_INVALID for IPv6.
Range ipv4_range(const std::string& cidr);

// The index of a device in the thread's namespace, or SKEP_E_NOTFOUND.
uint32_t device_index(const std::string& name);

// The name of the device with this index, or nullopt if it is gone.
std::optional<std::string> device_name(uint32_t index);

// Runs `work` on a new thread in the network namespace at `path` and waits for it, so the plugin
// host's threads never change namespace. SKEP_E_NOTFOUND if the namespace is gone.
void in_namespace(const std::string& path, const std::function<void()>& work);

}  // namespace skep::lb_ebpf
