// Starts the helper programs skep-archive and skep-log, and locks a container's root file system
// while it is mounted.
//
// A program gets only the descriptors that it is given, and an empty environment. The functions
// block, and may be called on any thread of the plugin host.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <filesystem>
#include <string>
#include <vector>

#include "sdk/os/descriptor.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// One run of skep-archive, the program that copies files for the driver. lib/archive/container.cpp
// lists its actions. It is a process of its own, because it parses a user's archive and can hang on
// a volume. Destroying the object kills the process and waits for it. One thread at a time.
class ArchiveJob {
 public:
  // Starts the process, which inherits the file lock `lock`. Throws Failure.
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

// Runs `arguments` with `files` as its descriptors 3, 4 and so on. The caller must reap it. Throws
// Failure(SKEP_E_INTERNAL).
pid_t spawn_program(std::vector<std::string> arguments, const std::vector<int>& files);

// Creates a container's `folder` if need be, and locks it until the returned descriptor and all
// inherited copies are closed. Any code that mounts the container's root holds this lock: a second
// overlayfs mount would break the first. Throws Failure(SKEP_E_BUSY) after 20 s.
Descriptor lock_root(const std::filesystem::path& folder);

}  // namespace skep::containerd
