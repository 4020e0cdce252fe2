// Which version of skep a service's spec needs, on the managers and on the nodes that run its
// tasks.
//
// An older program drops the fields that it doesn't know (feature_level.hpp). The managers refuse a
// spec until all of them can read it, and the scheduler keeps its tasks off nodes that can't. Both
// ask here. A new field has its level in its row of tables.cpp (SKEP_NEW_FIELD). A new value of an
// old field is a row in model::kNewSettings.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "core/model/objects.hpp"

namespace skep::codec {

struct RequiredLevel {
  model::FeatureLevel managers = model::FeatureLevel::base;
  std::string_view what;  // the setting that needs `managers`: "a health check"; static text
  model::FeatureLevel nodes = model::FeatureLevel::base;  // at most `managers`
};

// The highest levels that any of the spec's settings needs. Pure; any thread.
RequiredLevel required_level(const model::ServiceSpec& spec);

// The part of required_level() that the field tables give. It neither encodes nor allocates.
RequiredLevel level_of_fields(const model::ServiceSpec& spec);

}  // namespace skep::codec
