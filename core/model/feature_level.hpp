// How much of the cluster's rows a program can read, as one number that only grows.
//
// Managers are upgraded one by one, so old and new programs apply the same log for a while. An old
// one can't go on at a kind of row that it doesn't know. Worse, it drops an unknown FIELD of a
// known row without a word, decides without it, and writes the row back without it once it leads.
// So everything new in the rows (a noun, a field, an enumerator) belongs to a level here, and is
// written only if planner::needs_level() allows it. The level of the cluster rises by itself when
// its last manager runs a program that reads it (core/planner/feature_level.hpp).
//
// A field needs no level if losing it does no harm, as NodeDescription::feature_level, which each
// session tells again. docs/decisions/0015-feature-levels.md has the reasons.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string_view>

namespace skep::model {

// The numbers are kept in rows: append only.
enum class FeatureLevel : uint32_t {
  base = 0,             // everything released before there were levels
  rolling_updates = 1,  // template changes of services, and the update's status in a service's row
  networks = 2,         // overlay networks, published ports, and what is allocated for them
  privileges = 3,       // seccomp, AppArmor and no-new-privileges in a container's spec
};

// What this program reads, and what a new cluster begins with.
inline constexpr FeatureLevel kNewestFeatureLevel = FeatureLevel::privileges;

struct FeatureLevelInfo {
  std::string_view what;   // "WHAT needs all managers to run ..."
  std::string_view since;  // the first version of skep that reads it
};

constexpr FeatureLevelInfo info(FeatureLevel level) {
  switch (level) {
    case FeatureLevel::base:
      return {"this", "0.1"};
    case FeatureLevel::rolling_updates:
      return {"changing a service's tasks", "0.2"};
    case FeatureLevel::networks:
      return {"using networks or published ports", "0.3"};
    case FeatureLevel::privileges:
      return {"setting a container's privileges", "0.4"};
  }
  return {"this", "(a newer version than this one)"};
}

}  // namespace skep::model
