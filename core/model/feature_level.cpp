// The feature levels that this version knows.
//
// The tests of upgrades link tests/support/fakes/next_level.cpp in place of this file. So it is a library
// of its own, and both files must define the same names.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/feature_level.hpp"

#include "core/model/objects.hpp"

namespace skep::model {

namespace {

constexpr NewSetting kSettings[] = {
    {"the label skep.rollback-within", FeatureLevel::releases, NewSetting::ReadBy::managers,
     [](const ServiceSpec& spec) {
       return spec.labels.contains(std::string(kRollbackWithinLabel));
     }},
    {"the label skep.standby.promote-after", FeatureLevel::failover, NewSetting::ReadBy::managers,
     [](const ServiceSpec& spec) { return spec.labels.contains("skep.standby.promote-after"); }}};

}  // namespace

constinit const FeatureLevel kNewestFeatureLevel = FeatureLevel::failover;
constinit const std::span<const NewSetting> kNewSettings = kSettings;

std::string_view first_version(FeatureLevel level) {
  switch (level) {
    case FeatureLevel::base:
      return "1.0";
    case FeatureLevel::data_ids:
    case FeatureLevel::safe_defaults:
    case FeatureLevel::releases:
    case FeatureLevel::failover:
      return "1.1";
  }
  return "(a newer version than this one)";
}

}  // namespace skep::model
