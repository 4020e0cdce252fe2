// What a feature (core/rules/features.hpp) adds to the `skep` command. A feature leaves what it
// doesn't need null or empty.
// SPDX-License-Identifier: Apache-2.0
#pragma once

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

struct CliFeature {
  // Registers its commands. `daemon` outlives them.
  void (*add_commands)(cli::Command root, const cli::Daemon& daemon) = nullptr;
  // The same for its commands below `skep stack`.
  void (*add_stack_commands)(cli::Command group, const cli::Daemon& daemon) = nullptr;
  // The same for those below `skep plugin`.
  void (*add_plugin_commands)(cli::Command group, const cli::Daemon& daemon) = nullptr;
  // At least one example for the --help of each command, in the format of Grammar::add_examples().
  std::string_view examples{};
  // Its label that requires ports (FeatureLabel::required_ports). A deploy that changes the label
  // waits for the tasks to check those ports.
  std::string_view ports_label{};
  // Prints what the user should know after a deploy. An error makes the deploy fail, without a rollback.
  Status (*after_deploy)(const cli::Daemon& daemon, const Deployed& deployed) = nullptr;
};

// The features of this program: see features.cpp.
const std::vector<const CliFeature*>& cli_features();

}  // namespace skep
