// The two steps of an import that reach beyond the clusters' objects: secrets, and a machine's
// volumes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "cli/import/plan.hpp"

namespace skep::cli {

// The service that read_secrets() runs for a moment.
inline constexpr const char* kReaderName = "skep-import-secrets";

// Sets "/Spec/Data" of the swarm's `secrets`. `swarm` is a manager, and `image` has sleep and cat.
// Removes its service also after an error or Ctrl-C.
Status read_secrets(const Daemon& swarm, const std::string& image, Json& secrets);

// Facts about the swarm that skep can't check, and that the user states with options.
struct Assurances {
  Strings stopped;  // services that the swarm no longer runs
  Strings lost;     // machines that will never run again
};

// Copies this machine's volumes from `docker`, labels its node, and starts the services that no
// longer wait for a machine. `skep` is a manager. The call can be repeated. Errors: precondition,
// if the machine is still in the swarm or isn't a node of skep.
Status take_over(const Daemon& docker, const Daemon& skep, const Assurances& assured);

// The config that lists the swarm's nodes: one label for each host name. Null before an import.
Result<Json> machine_record(const Daemon& skep);
// Replaces the spec of an inspected object of that `kind`, such as "nodes".
Status update_spec(const Daemon& skep, const std::string& kind, const Json& object,
                   const Json& spec);

}  // namespace skep::cli
