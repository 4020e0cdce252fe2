// What a feature (core/rules/features.hpp) adds to the `skep` command. A feature leaves what it
// doesn't need null or empty.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string_view>
#include <vector>

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"
#include "core/base/time.hpp"

namespace skep {

// A `skep stack deploy` that has succeeded.
struct Deployed {
  const cli::Json& services;  // the specs that it has sent
  model::WallTime deadline;   // the end of the time that the user has allowed it
  bool quiet = false;         // the user wants to see no progress
};

// For a feature that keeps copies of local volumes on other nodes, and moves the volumes itself. `daemon` is
// a manager, and nodes are ids. All calls block, and print what they do.
struct VolumeKeeper {
  // What `volume ls` says of each copy, by its node and its name.
  using Remarks = std::map<std::pair<std::string, std::string>, std::string>;
  Result<Remarks> (*remarks)(const cli::Daemon& daemon);
  // Does a `volume move`. Returns false if the volume isn't one of its own.
  Result<bool> (*move)(const cli::Daemon& daemon, const std::string& volume,
                       const std::string& from, const std::string& to);
  // The node's volumes that another node will have after vacate(). Fails if the node has a volume's last copy.
  Result<std::vector<std::string>> (*covers)(const cli::Daemon& daemon, const std::string& node);
  // Moves its volumes off the node. For a reboot, only those for which that is quick.
  enum class Absence : uint8_t { reboot, for_good };
  Status (*vacate)(const cli::Daemon& daemon, const std::string& node, Absence absence);
};

struct CliFeature {
  // Registers its commands. `daemon` outlives them.
  void (*add_commands)(cli::Command root, const cli::Daemon& daemon) = nullptr;
  // The same for its commands below `skep stack`.
  void (*add_stack_commands)(cli::Command group, const cli::Daemon& daemon) = nullptr;
  // The same for those below `skep plugin`.
  void (*add_plugin_commands)(cli::Command group, const cli::Daemon& daemon) = nullptr;
  // At least one example for the --help of each command, in the format of Grammar::add_examples().
  std::string_view examples{};
  // Backs up a stack's data for `skep stack deploy --backup`, and returns the backup's id.
  Result<std::string> (*save_stack)(const cli::Daemon& daemon, const std::string& stack) = nullptr;
  // Prints what the user should know after a deploy. An error makes the deploy fail, without a rollback.
  Status (*after_deploy)(const cli::Daemon& daemon, const Deployed& deployed) = nullptr;
  // Prints what an upgrade to a version with this feature level will change, before any node restarts.
  Status (*before_upgrade)(const cli::Daemon& daemon, int64_t feature_level) = nullptr;
  // Leads visitors away from a node, which is an id, before skepd restarts there or the machine stops. Blocks.
  enum class Outage : uint8_t { of_skepd, of_machine };
  Status (*spare_node)(const cli::Daemon& daemon, const std::string& node, Outage outage) = nullptr;
  const VolumeKeeper* volume_keeper = nullptr;
};

// The features of this program: see features.cpp.
const std::vector<const CliFeature*>& cli_features();
inline Status spare_node(const cli::Daemon& daemon, const std::string& node,
                         CliFeature::Outage outage) {
  for (const CliFeature* feature : cli_features()) {
    if (feature->spare_node) SKEP_TRY(feature->spare_node(daemon, node, outage));
  }
  return {};
}
// The volume keepers of those that have one.
inline std::vector<const VolumeKeeper*> volume_keepers() {
  std::vector<const VolumeKeeper*> all;
  for (const CliFeature* feature : cli_features()) {
    if (feature->volume_keeper) all.push_back(feature->volume_keeper);
  }
  return all;
}

}  // namespace skep
