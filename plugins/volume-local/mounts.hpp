// Creates, removes and lists kernel mounts.
//
// Nothing is cached. Mounts are read from this process's mountinfo each time, because they outlive
// the driver and only the kernel knows them. Paths are as the kernel reports them, without symbolic
// links.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "options.hpp"

namespace skep::volume_local {

// Every mount at or below `folder`, in the kernel's order: oldest first. A path mounted twice is
// listed twice.
std::vector<std::string> mounts_below(const std::string& folder);

// Mounts on the directory `path`, unless it is already mounted. Completes a mount that a crash
// interrupted. Throws Failure: SKEP_E_INVALID if the kernel doesn't know the type or the options,
// SKEP_E_PRECONDITION if the device is missing, SKEP_E_UNAVAILABLE if a server doesn't respond,
// SKEP_E_DENIED.
void mount_on(const MountPlan& plan, const std::string& path);

// Unmounts everything at or below `path`. SKEP_E_BUSY if a mount is still in use. With `force` it
// is detached immediately and released after its last user.
void unmount_below(const std::string& path, bool force);

}  // namespace skep::volume_local
