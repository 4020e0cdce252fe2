// Feature levels: an ever-increasing number that says which row formats a binary can read.
//
// Managers are upgraded one by one, so old and new binaries apply the same log for a while. An old
// binary can't proceed past an unknown kind of row. Worse, it silently drops an unknown FIELD of a
// known row, decides without it, and writes the row back without it once it leads. So every
// addition to the rows (an object type, a field, an enumerator) belongs to a level here, and is
// written only if planner::needs_level() allows it. The cluster's level rises automatically once
// every manager runs a binary that supports it (core/planner/feature_level.hpp).
//
// A field needs no level if losing it is harmless. An example is NodeDescription::feature_level,
// which every session reports again. See docs/decisions/0015-feature-levels.md for the reasons.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string_view>

namespace skep::model {

// The numbers are persisted in rows: append only.
enum class FeatureLevel : uint32_t {
  base = 3,             // 0.4, the first release
  node_loss_grace = 4,  // tasks with data wait for a silent node
  stacks = 5,           // health checks, secrets, configs, templates, global services and jobs
  operations = 6,       // tunnels to nodes, users, the last lines of a failed task
  networks = 7,         // encrypted networks, nodes' tunnel addresses, filters on published ports
  volumes = 8,          // claims on local volumes, cluster volumes, holds
  deploys = 9,          // revisions of stacks, dependencies, canaries, shared local volumes
  scale = 10,           // removed nodes have rows of their own
};

// The highest level that this binary supports, and a new cluster's initial level.
inline constexpr FeatureLevel kNewestFeatureLevel = FeatureLevel::scale;

// The first version of skep that reads the level.
constexpr std::string_view first_version(FeatureLevel level) {
  switch (level) {
    case FeatureLevel::base:
      return "0.4";
    case FeatureLevel::node_loss_grace:
      return "0.5";
    case FeatureLevel::stacks:
      return "0.6";
    case FeatureLevel::operations:
      return "0.7";
    case FeatureLevel::networks:
      return "0.8";
    case FeatureLevel::volumes:
      return "0.9";
    case FeatureLevel::deploys:
      return "0.10";
    case FeatureLevel::scale:
      return "1.0";
  }
  return "(a newer version than this one)";
}

}  // namespace skep::model
