// The AppArmor profile of containers, loaded into the kernel when the first one needs it.
//
// A node has AppArmor if its kernel has it enabled and apparmor_parser is installed. Other nodes
// run containers without a profile, as Docker does. Where it is available, a profile that can't be
// loaded fails the container. The profile is never unloaded: containers outlive the driver.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <mutex>
#include <string>

#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// Whether the kernel enforces profiles, but the program that loads them isn't installed.
bool apparmor_lacks_parser();

// Loads skep's AppArmor profile on demand. Thread-safe.
class AppArmor {
 public:
  // The profile's source and the parser's output are written to `folder`.
  explicit AppArmor(std::filesystem::path folder) : folder_(std::move(folder)) {}

  // The name of the loaded profile for a create request; empty if the container gets none.
  // May block while the parser runs. Throws Failure(SKEP_E_PRECONDITION).
  std::string profile_for(const sdk::json& request);

 private:
  void load() const;

  const std::filesystem::path folder_;
  std::mutex mutex_;
  bool loaded_ = false;  // by this process; an older version's profile is replaced once
};

}  // namespace skep::containerd
