// What the commands of `skep machine` ask of a manager. All calls block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "cli/machine/machine.hpp"
#include "cli/machine/safety.hpp"

namespace skep::cli::machine {

// Whether the daemon is skepd, and not Docker's.
Result<bool> is_skepd(const Daemon& daemon);

// These functions read the cluster's state from `manager`. They return that daemon's error if it
// isn't a manager, or if the cluster has no leader.
Result<Nodes> read_nodes(const Daemon& manager);
Result<Node> read_node(const Daemon& manager, const std::string& name);
Result<Json> read_tasks(const Daemon& manager, const Node& node);
Result<Health> read_health(const Daemon& manager);

// Sets one field of a node's spec, such as "Role".
Status set_node_field(const Daemon& manager, const std::string& id, const char* field,
                      const std::string& value);

// Returns the nodes with these names, ids or ssh targets, or all nodes if `names` is empty. The result is sorted
// by in_safe_order(), which puts workers before managers and the leader last.
Result<Nodes> select_nodes(const Daemon& manager, const std::vector<std::string>& names);

// Logs in to each node's machine, reads its Facts, and checks that the machine really is that node.
// Returns the machines in the order of `nodes`. Logs in nowhere unless all are known machines of the
// cluster of `context` (known_machines.hpp). Errors: precondition, with a line for each node that fails.
Result<Machines> reach_nodes(const Context& context, const Nodes& nodes,
                             model::Nanoseconds timeout);

// Updates the daemon addresses stored in the CLI context `name`: adds those of the known managers among
// `nodes`, and removes those of the workers. Does nothing if skep didn't create the context, if the
// context doesn't use ssh, or if no address would remain.
Status refresh_context(const std::string& name, const Nodes& nodes);

}  // namespace skep::cli::machine
