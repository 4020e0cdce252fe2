// Starts the programs that the driver ships, and locks a container's root while it is mounted.
//
// A program gets only the descriptors that it is given, and an empty environment. Both functions
// block, and may be called on any host thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <filesystem>
#include <string>
#include <vector>

#include "sdk/os/descriptor.hpp"

namespace skep::containerd {

// Runs `arguments` with `files` as its descriptors 3, 4 and so on. The caller must reap it. Throws
// Failure(SKEP_E_INTERNAL).
pid_t spawn_program(std::vector<std::string> arguments, const std::vector<int>& files);

// Creates a container's `folder` if need be, and locks it until the result is closed, also by any
// program that got it. Any code that mounts the container's root holds this lock: a second mount of
// an overlay would break the first. Throws Failure(SKEP_E_BUSY) after 20 s.
Descriptor lock_root(const std::filesystem::path& folder);

}  // namespace skep::containerd
