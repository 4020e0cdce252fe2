// The feature levels that this version knows.
//
// The tests of upgrades link tests/support/fakes/next_level.cpp in place of this file. So it is a library
// of its own, and both files must define the same names.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/feature_level.hpp"

namespace skep::model {

constinit const FeatureLevel kNewestFeatureLevel = FeatureLevel::safe_defaults;
constinit const std::span<const NewSetting> kNewSettings;

std::string_view first_version(FeatureLevel level) {
  switch (level) {
    case FeatureLevel::base:
      return "1.0";
    case FeatureLevel::data_ids:
    case FeatureLevel::safe_defaults:
      return "1.1";
  }
  return "(a newer version than this one)";
}

}  // namespace skep::model
