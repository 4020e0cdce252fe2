// Decides which of a node's claims about itself are stored in its row.
//
// A host name attracts tasks with their secrets, and a fence cuts off the machine that has a name
// at the storage. So a node gets neither name while another node has it. The row holds only what
// was granted, and no reader needs a check of its own. A refusal never ends the node's session,
// because honest machines often share a host name: the node gets another name, and its status
// message says why.
//
// The rules: docs/semantics.md#host-names
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

// Sets the node's description to the acceptable part of `claimed`, and if the node is ready, its
// status message too. Requires: `node` has its present address, and the description that was last
// accepted.
void accept_description(const store::View& view, model::Node& node, model::NodeDescription claimed);

// Validates a node's new spec, and gives the node the host name of its label skep.hostname, if it
// has one.
// Errors: invalid; conflict if another node has that name.
Status accept_node_spec(const store::View& view, model::Node& node, model::NodeSpec spec);

// The node that this machine was before it restored a snapshot, by its address and the host name
// that it claims. Null unless `node` is the only manager and has no description yet.
store::Row<model::Node> replaced_by_restore(const store::View& view, const model::Node& node,
                                            const std::string& hostname);

// Gives the host name of a node that was just erased to the machine that has replaced it, if
// exactly one has. The others that ask for the name get the present reason in their status message.
void pass_on_hostname(store::Draft& draft, const model::Node& removed);

}  // namespace skep::requests
