// This computer's own list of the machines of each cluster, like ssh's known_hosts.
//
// A node's ssh target is a manager's claim. A hostile manager could name any host on which the user can
// become root. So `skep machine` logs in only where the user has once named the target for this cluster.
// A cluster is known by the addresses at which the client reaches it, not by an id that it reports.
//
// The file is skep-machines in Docker's folder of settings. Each line is "ADDRESS TARGET". Calls block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "cli/client/contexts.hpp"

namespace skep::cli::machine {

// The ssh targets of the cluster that `context` leads to, as SshTarget::url() has them. They include the
// context's own addresses. Errors: the file can't be read.
Result<std::set<std::string>> known_machines(const Context& context);

// Adds `targets` to that cluster, and makes all of the context's addresses know all of its targets.
// Errors: the file can't be read or written.
Status remember_machines(const Context& context, const std::set<std::string>& targets);
// Takes a machine out of all clusters, both as a target and as an address. Errors: the same.
Status forget_machine(const std::string& target);

}  // namespace skep::cli::machine
