// Runs skep-archive, the program that copies files for the driver. sdk/archive/container.cpp lists
// its actions. It is a process of its own, because it parses a user's archive and can hang on a
// volume.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>

#include "sdk/os/descriptor.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// One run of the program. Destroying it kills the process and waits for it. One thread at a time.
class ArchiveJob {
 public:
  // Starts the process, which shares `lock`. Throws Failure.
  ArchiveJob(const std::filesystem::path& program, const char* action, const sdk::json& job,
             const Descriptor& lock);
  ~ArchiveJob();

  // Whether the process has ended. Blocks for up to `timeout_ms`.
  bool wait(int timeout_ms);
  void kill() const;
  // The program's reply. Throws its error as a Failure. Requires: wait() has returned true.
  sdk::json reply() const;

 private:
  Descriptor answer_;
  pid_t pid_ = 0;  // 0 once the process is reaped
};

}  // namespace skep::containerd
