// Generates the configuration files for a playground node's containerd and skepd.
//
// containerd keeps images and snapshots in the node's folder, which simulates its disk. Its runtime
// state is in the node's private /run, which a simulated crash empties. Pulls from docker.io go to
// the playground's registry, and nowhere else.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "cli/playground/layout.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

// Creates the node's folders, rewrites containerd.toml and certs.d/, and writes skepd.toml unless it exists.
Status write_node_config(const Layout& layout, const Node& node);

// --- shared volumes
//
// Volumes with the same data on every node: `playground up --shared-volumes`.
//
// Each node runs `rclone serve docker`, a Docker volume plugin that mounts with FUSE. All of them
// keep the volume NAME in the folder DIR/store/NAME, which simulates a storage server. The socket
// is called rexray.sock so that commands written for REX-Ray work unchanged; REX-Ray itself does
// not run here. Unlike a real server, the store stays reachable when a node's link is cut.

// rclone's plugin socket. It is in the node's own /run, where skepd finds Docker volume plugins.
inline constexpr const char* kRcloneSocket = "/run/docker/plugins/rexray.sock";

// Fails if the machine lacks rclone, FUSE's mount program or FUSE's device, and says which.
Status check_shared_volumes();

// The command line of a node's rclone.
std::vector<std::string> rclone_command(const Node& node);

// Returns the section of skepd.toml that makes rclone keep each volume in DIR/store/NAME.
std::string shared_volumes_toml(const Layout& layout);

}  // namespace skep::cli::playground
