// The playground's network: one namespace per node, each linked to a shared bridge.
//
// The bridge and the registry have their own namespace, so the host's network never changes. "Cut"
// takes down the bridge's end of a link, like pulling the cable: the node keeps its address,
// receives nothing, and can't send a FIN or RST. All operations use the `ip` program and are
// idempotent.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/playground/layout.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

enum class Link { up, down, missing };

bool netns_exists(const std::string& name);

// Creates the bridge's namespace, the bridge, and its address NET.1.
Status ensure_bridge(const Layout& layout);

// Creates the node's namespace, link (eth0 inside, the node's name outside) and address, and brings
// the link up.
Status ensure_node_network(const Node& node);

Status set_link(const Node& node, Link state);  // up or down
Link link_state(const Node& node);

// Removes the node's link and namespace. Missing ones are not an error.
Status remove_node_network(const Node& node);
Status remove_bridge();

}  // namespace skep::cli::playground
