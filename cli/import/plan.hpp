// How a swarm's service moves to skep: what its stopped copy looks like, and when it may start.
//
// The copy has no replicas, no ingress ports, and a constraint that no node meets. A label records
// the original replicas and ports, and the machine that ran each task. So the later steps needn't
// ask the swarm, whose API disappears with its last manager.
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

// The storage that a service writes to. It decides which machines must move before the service
// starts.
enum class Data : uint8_t {
  none,    // no storage: any machine that ran the service
  local,   // local volumes: all machines that ran the service
  shared,  // a bind or remote storage, which the swarm may reach: all machines
};

// Returns the spec of the service's stopped copy. `tasks` are all tasks of the swarm, and
// `hostnames` the names of its nodes, by id. Adds remarks for the user to `notes`. A job's spec
// isn't stopped, because a job is stored without running. Errors: unimplemented, with the reason.
Result<Json> stopped_copy(const Json& service, const Json& tasks,
                          const std::map<std::string, std::string>& hostnames, Strings& notes);

// Parses the spec's import label; null if there is none. Its fields are "Data", "Machines" (a host
// name for each slot), the swarm's "Version", "Mode" and "Ports", and later "Copied" (an object
// with host names as keys) and "Started".
Json import_state(const Json& spec);

// Records that the service's volumes on `machine` were copied to skep. `found` is their actual kind
// of storage: a spec doesn't show that an external volume is NFS. Requires: the spec has the import
// label.
Json with_volumes_of(Json spec, const std::string& machine, Data found);

// Returns the spec for the time when the machines `taken` have moved, and `remaining` machines are
// still in the swarm. It may be unchanged. `Swarm::stopped`: the user says that the swarm no longer
// runs the service.
enum class Swarm : uint8_t { may_run_it, stopped };
Json advanced(Json spec, const std::set<std::string>& taken, size_t remaining, Swarm swarm);

// The names of the local volumes that a slot mounts.
Strings volumes_of_slot(const Json& spec, size_t slot);

}  // namespace skep::cli
