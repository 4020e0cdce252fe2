// Cleans up the cgroups that a node left behind: /skep/NODE in every hierarchy.
//
// The kernel keeps a cgroup after its last process exits, so a crashed node leaves them behind. On
// a real machine the reboot would clear them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/model/result.hpp"

namespace skep::cli::playground {

// Removes /skep/NODE below every hierarchy (v1, unified, v2), and /skep when that leaves it empty.
// The node's processes must have been killed; thaws them, and waits a few seconds for their end.
Status remove_node_cgroups(const std::string& node_name);

// Thaws the node's frozen processes. runc briefly freezes containers. If it is killed at that
// moment, under cgroups v1 not even SIGKILL terminates the frozen processes.
void thaw_node_cgroups(const std::string& node_name);

}  // namespace skep::cli::playground
