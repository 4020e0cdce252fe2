// Enters, names and removes network namespaces.
//
// Each thread has its own network namespace. A thread that does other work must never change it, so
// callers usually enter one inside on_new_thread(). All functions block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

#include "sdk/os/error.hpp"

namespace skep::os {

// Runs `work` on a thread that exits afterwards. Waits for it, and rethrows its exceptions.
void on_new_thread(const std::function<void()>& work);

// These move the calling thread into a network namespace. EINVAL: the file isn't a namespace.
Result<> enter_namespace(const std::string& path);
Result<> enter_namespace(int file);
Result<> enter_new_namespace();

// Sets `lo` up in the calling thread's namespace.
Result<> raise_loopback();
// Mounts the calling thread's namespace at `path`, like `ip netns add`. That keeps it alive.
Result<> mount_namespace(const std::string& path);
// Whether a namespace is mounted at `path`. False for the plain file that a reboot or a crash
// leaves.
bool is_namespace(const std::string& path);
// Unmounts and removes the file. Succeeds if it is already gone.
Result<> remove_namespace(const std::string& path);

}  // namespace skep::os
