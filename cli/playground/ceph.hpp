// `skep playground up --ceph`: runs Ceph, to give the one-machine test cluster its cluster volumes.
//
// ceph_store.sh starts a real Ceph, and each node gets the volume driver "rbd". Nodes reach Ceph
// over their virtual network, so disconnecting a node stops its writes, and crashing it loses its
// dirty pages. Nodes use rbd-fuse, because a kernel RBD mapping would outlive a crashed node. The
// data is in memory. It outlives every node, but not `playground down` or a reboot.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/playground/layout.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

// Fails if the machine lacks Ceph's programs, FUSE or loop devices, and says which.
Status check_ceph();

// Starts an empty Ceph unless one is running, and waits until it works. Requires: ensure_bridge().
Status start_ceph(const Layout& layout);

// Kills Ceph's processes and waits for them to exit. Succeeds if none is running.
Status stop_ceph(const Layout& layout);

}  // namespace skep::cli::playground
