// Moves a plugin's new release from node to node, in the order of their ids.
//
// A node's turn ends with its answer. The rollout stops if the release has failed there, if that node goes down,
// or if the driver has failed since on an earlier node. It passes over a node that is down, locked or shutting
// down, which gets the release when it is back. Each node times its own trial. The leader sets no deadline, so a
// slow link only makes a turn long. Pure; any thread.
//
// The rules: docs/reference/plugins.md#how-a-rollout-goes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/planner/module.hpp"

namespace skep::plugins {

// What `node` reports about its driver `name`, or null. Points into `node`, as does the next one.
const model::DriverReport* report_of(const model::Node& node, const std::string& name);
// The node's answer to `release` of the plugin `name`, or null.
const model::PluginOutcome* outcome_of(const model::Node& node, const std::string& name,
                                       const model::PluginRelease& release);
// "plugin my-disk 1.2.0", or "the balancer lb-ipvs".
std::string title_of(const model::InstalledPlugin& plugin, const model::PluginRelease& release);

// See model::FeatureRules::make_module.
std::unique_ptr<planner::Module> make_rollouts(model::IdSource& ids);

}  // namespace skep::plugins
