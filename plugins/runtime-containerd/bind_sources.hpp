// Prepares the sources of a container's bind mounts for runc: creates them, checks their mount
// propagation, and pins subpaths (mounts of only a part of a volume).
//
// A container can replace any folder in a volume by a symlink at any moment. So a subpath that was
// checked may lead to the node's root by the time runc uses it (CVE-2017-1002101). To pin it, the
// kernel resolves it beneath the volume, and the open file is bind-mounted in the driver's own
// folder. runc gets that path. The mount is needed only until runc has created the container.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>

#include "skep/cpp/driver.hpp"

namespace skep::containerd {

// Prepares the bind mounts of a create request, and returns the adjusted request. Each volume
// subpath is bind-mounted in `pins`, a folder for this container alone, so that nobody can swap it
// for a symlink before runc uses it. Call unpin_subpaths() afterwards, also after an error. May
// block. Throws Failure: PRECONDITION if a source doesn't suit its mount, BUSY if a retry may help.
sdk::json prepare_bind_sources(sdk::json request, const std::filesystem::path& pins);

// Unmounts the volume subpaths that prepare_bind_sources() mounted in the folder `pins`, and
// removes the folder if it exists. Deletes no volume data. Throws Failure(SKEP_E_INTERNAL).
void unpin_subpaths(const std::filesystem::path& pins);

}  // namespace skep::containerd
