// Feature levels: an ever-increasing number that says which row formats a binary can read.
//
// Managers are upgraded one by one, so old and new binaries apply the same log for a while. An old
// binary can't proceed past an unknown kind of row. Worse, it silently drops an unknown FIELD of a
// known row, decides without it, and writes the row back without it once it leads. So every
// addition to the rows (an object type, a field, an enumerator) belongs to a level here, and is
// written only if requests::needs_level() allows it. The cluster's level rises automatically once
// every manager runs a binary that supports it (core/requests/feature_level.hpp).
//
// A field needs no level if losing it is harmless. An example is NodeDescription::feature_level,
// which every session reports again. See docs/internals/consensus.md#feature-levels for the
// reasons.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

namespace skep::model {

struct ServiceSpec;

// Says which stored fields and settings a version of skep understands. The numbers are persisted,
// so only append new ones.
enum class FeatureLevel : uint32_t {
  base = 10,           // 1.0
  data_ids = 11,       // 1.1: data has ids and copies, and the leader carries out operations
  safe_defaults = 12,  // 1.1: specs are confined and heed firewalls; anonymous volumes are observed
  releases = 13,       // 1.1: the leader judges deploys, and a built image belongs to its stack
  failover = 14,       // 1.1: addresses follow fit nodes, and fences stop the writers of a lost one
};

// A service setting that older skep versions don't understand, but that is stored in a field they
// do have. An example is a newly introduced `skep.*` label. Like a new field, such a setting
// requires a minimum FeatureLevel.
struct NewSetting {
  enum class ReadBy : uint8_t { managers, all_nodes };

  std::string_view what;  // names it in errors: "the label skep.example"
  FeatureLevel level;
  ReadBy read_by;
  bool (*is_set)(const ServiceSpec&);
};

// The highest FeatureLevel that this build of skep supports. A new cluster starts at this level.
extern const FeatureLevel kNewestFeatureLevel;
// Lists the settings that require a feature level above the base level. The levels that new fields
// require are declared in codec/tables.cpp instead.
extern const std::span<const NewSetting> kNewSettings;

// The oldest release of skep that supports the feature level. The string is never freed.
std::string_view first_version(FeatureLevel level);

}  // namespace skep::model
