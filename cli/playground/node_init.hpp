// The init process of a simulated playground node: PID 1 of the node's PID namespace.
//
// It makes the node look like a freshly booted machine (its own /proc, hostname and hosts file, and
// an empty /run). It then starts containerd and skepd on request from the control socket, and reaps
// orphans. It restarts nothing until the playground sends `start`, because tests need to examine a
// node without its skepd. SIGKILL to this process simulates a power cut: the kernel kills every
// process in the node, and its mounts disappear with its mount namespace.
//
// Control protocol, one line each way on DIR/NODE/control.sock: "start PROGRAM" or "alive PROGRAM",
// where PROGRAM is containerd, rclone or skepd, answered by "ok" or "error REASON".
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/playground/layout.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

// The arguments, after argv[0], that run skep as the node's init. Also used to find it in /proc.
std::vector<std::string> node_init_arguments(const Layout& layout, const Node& node);

// Runs as the node's init process. Returns only on failure, which takes the node down.
Status run_node_init(const Layout& layout, const Node& node);

// Sends one line to a node's init and reads the reply. Blocks for at most a few seconds.
Status ask_node_init(const Node& node, const std::string& line);

}  // namespace skep::cli::playground
