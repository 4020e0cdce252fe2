// `skep playground up`, `down` and `status`: create, remove and show a test cluster on one machine.
//
// Each step of `up` checks what exists and adds what is missing, so it can be rerun, even after
// being killed halfway. `down` finds everything by name without querying any process, so it also
// cleans up a partial playground. Both hold a lock, so they never run concurrently.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "cli/playground/layout.hpp"
#include "cli/playground/node.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

struct UpOptions {
  bool form_cluster = true;
  bool with_skepd = true;  // false: containerd only, for tests of the playground itself
};

// Creates or completes the playground, and prints a line for each step. Fails with `conflict` if
// another folder's playground is up, or this playground was created with different settings.
Status up(const Settings& settings, const UpOptions& options);

// Removes all of this playground's namespaces, processes, cgroups and files. Succeeds if there is
// no playground.
Status down(const Settings& settings);

// Prints a table to stdout with the state of each node.
Status show_status(const Layout& layout);

// Boots the node if it is down, and starts containerd, rclone and skepd as needed.
Status start_node(const Layout& layout, const Node& node, const StartOptions& options);

}  // namespace skep::cli::playground
