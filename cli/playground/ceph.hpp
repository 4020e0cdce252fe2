// Volumes that follow their task: `playground up --ceph`.
//
// A real Ceph (ceph_store.sh) runs beside the registry, and each node gets the driver "rbd". Nodes
// reach it over their links, so a cut stops their writes and a power cut loses their dirty pages.
// They map images with rbd-fuse: a mapping of the shared kernel would outlive its node.
// The data is in memory. It outlives every node, but not `down` or a reboot of the machine.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/playground/layout.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

// Fails if the machine lacks Ceph's programs, FUSE or loop devices, and says which.
Status check_ceph();

// Starts an empty store unless one is running, and waits until it is usable. Requires: the bridge.
Status start_ceph(const Layout& layout);

// Kills the store's processes and waits for their end. Succeeds if no process runs.
Status stop_ceph(const Layout& layout);

}  // namespace skep::cli::playground
