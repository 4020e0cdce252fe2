// Kernel settings of the calling thread's network namespace, by their path below net/ipv4.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <vector>

#include "skep/cpp/driver.hpp"

namespace skep::lb_ipvs {

using Switches = std::map<std::string, int>;

inline constexpr const char* switch_folder = "/proc/sys/net/ipv4/";

// Throws sdk::Failure.
inline void set_switches(const Switches& switches) {
  for (const auto& [name, value] : switches) {
    if (!(std::ofstream(switch_folder + name) << value << std::flush))
      throw sdk::Failure(SKEP_E_UNAVAILABLE, "can't write " + (switch_folder + name));
  }
}

// Those that have another value, as sentences.
inline std::vector<std::string> switch_drift(const Switches& switches) {
  std::vector<std::string> sentences;
  for (const auto& [name, value] : switches) {
    if (int found = 0; std::ifstream(switch_folder + name) >> found && found == value) continue;
    sentences.push_back("the setting net/ipv4/" + name + " is not " + std::to_string(value));
  }
  return sentences;
}

}  // namespace skep::lb_ipvs
