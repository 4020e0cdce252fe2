// The options and subcommands of `skep volume` that only cluster volumes have.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "cli/commands/commands.hpp"
#include "cli/commands/option_table.hpp"

namespace skep::cli {

struct ClusterVolumeOptions {
  OptionTable table;
  std::optional<std::string> type;
};

// Adds the options of `volume create`. `values` outlives the command.
void add_cluster_volume_options(const Command& command, ClusterVolumeOptions& values);
// Docker's ClusterVolumeSpec with the options that were given; null if none was. Errors: invalid.
Result<Json> cluster_volume_spec(const ClusterVolumeOptions& values);

// Fills the columns of a listing's `row` from `volume`, which has a ClusterVolume.
void add_cluster_columns(const Json& volume, Json& row);

// Adds update, release and snapshot to the group `volume`.
void add_cluster_volume_commands(const Command& group, const Session& session);

}  // namespace skep::cli
