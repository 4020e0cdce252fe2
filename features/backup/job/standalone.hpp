// Brings the volumes and the writable binds of `docker run` into the backups.
//
// Backups save what the managers have recorded, and a node starts a standalone container without them. So each backup
// first records such volumes, as `skep --node NODE volume create` does. A volume whose name is recorded on
// another node is left out, because a worker could otherwise claim a service's volume.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "cli/client/daemon.hpp"

namespace skep::backup {

// Returns a note for each body of data that stays unrecorded, and for each node that is up but doesn't answer.
Result<std::vector<std::string>> record_standalone_volumes(const cli::Daemon& manager);

}  // namespace skep::backup
