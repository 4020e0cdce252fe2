// The playground's network: a network namespace per node, joined to a shared bridge by a veth pair.
//
// The bridge and the image registry have their own namespace, so the host's network never changes.
// Cutting a node off takes down the bridge's end of its veth, like pulling the cable: the node
// keeps its address, receives nothing, and can't send a FIN or RST. All operations use the `ip`
// program and are idempotent.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/playground/layout.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

enum class Link { up, down, missing };

bool netns_exists(const std::string& name);

// Creates the nodes' bridge in its own namespace, with the gateway address (.1), unless it exists.
Status ensure_bridge(const Layout& layout);

// Creates the node's network namespace, its veth pair (eth0 inside, named after the node on the
// bridge) and its address, and brings the interfaces up.
Status ensure_node_network(const Node& node);

Status set_link(const Node& node, Link state);  // up or down
Link link_state(const Node& node);

// Removes the node's veth pair and network namespace. Succeeds if they are already gone.
Status remove_node_network(const Node& node);
Status remove_bridge();

}  // namespace skep::cli::playground
