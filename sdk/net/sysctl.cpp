// Reads and writes files in /proc. The kernel chooses the namespace when a file is opened.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/sysctl.hpp"

#include <fstream>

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
    if (!(std::ofstream(sysctl_path(name)) << value << std::flush))
      throw sdk::Failure(SKEP_E_UNAVAILABLE, "can't write " + sysctl_path(name));
  }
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
