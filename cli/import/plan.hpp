// How a swarm's service moves to skep: what its stopped copy looks like, and when it may start.
//
// The copy has no replicas, no ingress ports, and a constraint that no node meets. A label holds what it lacks,
// and the machine that ran each task. So the later steps need no answer from the swarm, whose API goes
// with its last manager.
//
// Pure; any thread. The rules: docs/from-swarm.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "cli/grammar/grammar.hpp"
#include "cli/json.hpp"
#include "core/model/stack.hpp"

namespace skep::cli {

using model::kImportName;
// Node label: the machine has left the swarm, and its volumes were copied.
inline constexpr const char* kTakenOverLabel = "left-swarm";

// What a service writes to.
enum class Data : uint8_t {
  none,    // it starts with the first of its machines
  local,   // local volumes: with the last of its machines
  shared,  // a bind or remote storage, which the swarm may reach: with the last of all machines
};

// `tasks` are all of the swarm's, and `hostnames` those of its nodes, by id. Adds what the user should know
// to `notes`. A job isn't stopped, but stored without running. Errors: unimplemented, with the reason.
Result<Json> stopped_copy(const Json& service, const Json& tasks,
                          const std::map<std::string, std::string>& hostnames, Words& notes);

// The label's value, or null: "Data", "Machines" (one for each slot), the swarm's "Version", "Mode" and
// "Ports", and later "Copied" (an object with host names as keys) and "Started".
Json import_state(const Json& spec);

// Records that the service's volumes on `machine` are in skep. `found` is what they turned out to be:
// a spec doesn't show that an external volume is NFS. Requires: it has a state.
Json with_volumes_of(Json spec, const std::string& machine, Data found);

// The spec after the machines `taken` were taken over, with `remaining` still in the swarm. It may be the
// same. `Swarm::stopped`: the user says that the swarm no longer runs the service.
enum class Swarm : uint8_t { may_run_it, stopped };
Json advanced(Json spec, const std::set<std::string>& taken, size_t remaining, Swarm swarm);

// The names of the local volumes that a slot mounts.
Words volumes_of_slot(const Json& spec, size_t slot);

}  // namespace skep::cli
