// The configuration files of a node's containerd and skepd.
//
// containerd keeps images and snapshots in the node's folder (its disk) but its state in the node's
// own /run, which a power cut empties. Pulls from docker.io go to the playground's registry, and
// nowhere else.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "cli/playground/layout.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

// Creates the node's folders and rewrites containerd.toml, certs.d/ and skepd.toml.
Status write_node_config(const Layout& layout, const Node& node);

// --- shared volumes
//
// Volumes with the same data on every node: `playground up --shared-volumes`.
//
// Each node runs `rclone serve docker`, a Docker volume plugin that mounts with FUSE. All of them
// keep the volume NAME in the folder DIR/store/NAME, which simulates a storage server. The socket
// is called rexray.sock so that commands written for REX-Ray work unchanged; REX-Ray itself does
// not run here. Unlike a real server, the store stays reachable when a node's link is cut.

// In the node's own /run, where skepd looks for Docker volume plugins.
inline constexpr const char* kRcloneSocket = "/run/docker/plugins/rexray.sock";

// Fails if the machine lacks rclone, FUSE's mount program or FUSE's device, and says which.
Status check_shared_volumes();

// The command line of a node's rclone.
std::vector<std::string> rclone_command(const Node& node);

// The section of skepd.toml that points every volume of the driver at the store.
std::string shared_volumes_toml(const Layout& layout);

}  // namespace skep::cli::playground
