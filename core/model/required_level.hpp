// Which version of skep a service's spec needs, on the managers and on the nodes that run its tasks.
//
// An older program drops the fields that it doesn't know (feature_level.hpp). The managers refuse a
// spec until all of them can read it, and the scheduler keeps its tasks off nodes that can't. Both
// ask here, so a new setting is one row in the table of required_level.cpp.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "core/model/objects.hpp"

namespace skep::model {

struct RequiredLevel {
  FeatureLevel managers = FeatureLevel::base;
  std::string_view what;  // the setting that needs `managers`: "a health check"; static text
  FeatureLevel nodes = FeatureLevel::base;  // at most `managers`
};

// The highest levels that any of the spec's settings needs. Pure; any thread.
RequiredLevel required_level(const ServiceSpec& spec);

}  // namespace skep::model
