// Reads and writes network settings in /proc/sys/net. They are those of the network namespace of
// the thread that opens the file.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/sysctl.hpp"

#include <unistd.h>

#include <fstream>

#include "sdk/os/files.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::net {
namespace {

std::string sysctl_path(const std::string& name) {
  return "/proc/sys/net/" + name;
}

}  // namespace

std::optional<int> read_sysctl(const std::string& name) {
  if (int value = 0; std::ifstream(sysctl_path(name)) >> value) return value;
  return std::nullopt;
}

void write_sysctls(const Sysctls& settings) {
  for (const auto& [name, value] : settings) {
    if (!os::write_file(sysctl_path(name), std::to_string(value)))
      throw sdk::Failure(SKEP_E_UNAVAILABLE, "can't write " + sysctl_path(name));
  }
}

// Returns the sysctls that turn IPv6 off on `link`. They also clear accept_ra, so that the link
// still ignores router advertisements if someone re-enables IPv6 with all/disable_ipv6=0.
Sysctls without_ipv6(const std::string& link) {
  const std::string folder = "ipv6/conf/" + link;
  if (access(sysctl_path(folder).c_str(), F_OK) != 0) return {};
  return {{folder + "/accept_ra", 0}, {folder + "/disable_ipv6", 1}};
}

std::vector<std::string> sysctl_drift(const Sysctls& settings) {
  std::vector<std::string> messages;
  for (const auto& [name, value] : settings) {
    if (read_sysctl(name) != value)
      messages.push_back(sysctl_path(name) + " is not " + std::to_string(value));
  }
  return messages;
}

}  // namespace skep::net
