// Validates the names that a node claims for itself, before they are stored in its row.
//
// With another node's host name, a node could receive that node's tasks and secrets. With another
// node's name in a storage system, it could get that node fenced. So neither name is granted while
// another node has it. The row holds only granted names, so readers need no checks of their own. A
// refusal never ends the node's session, because honest machines often share a host name: the node
// gets another name, and its status message says why.
//
// The rules: docs/reference/semantics.md#host-names
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

// Node label: Gives the node this name in the cluster, whatever its machine calls itself.
// Example: skep.hostname=db1
inline constexpr char kHostnameLabel[] = "skep.hostname";

// Copies `claimed`, the description that a node has sent of itself, into `node`, without the parts
// that can't be accepted, such as another node's host name. If the node is ready, its status
// message is set to say what was refused. Requires: `node` has its present address, and the
// description that was last accepted.
void accept_description(const store::View& view, model::Node& node, model::NodeDescription claimed);

// Validates a node's new spec, and gives the node the host name of its label skep.hostname, if it
// has one.
// Errors: invalid; conflict if another node has that name.
Status accept_node_spec(const store::View& view, model::Node& node, model::NodeSpec spec);

// After the cluster is restored from a snapshot, the machine of `node` may also be in the store
// under its old node id. Returns that old Node, found by its address and by `hostname`, the name
// that the machine reports. Returns null unless `node` is the only manager and has no description
// yet.
store::Row<model::Node> replaced_by_restore(const store::View& view, const model::Node& node,
                                            const std::string& hostname);

// Call after removing a node, which frees its host name. If exactly one node was refused that name
// and is waiting to replace the removed node, it gets the name now. Nodes that are still refused
// the name get the new reason in their status message.
void pass_on_hostname(store::Draft& draft, const model::Node& removed);

}  // namespace skep::requests
