// What would stay down if a node died: see README.md.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep {
struct DaemonFeature;
namespace model {
struct FeatureRules;
}
}  // namespace skep

namespace skep::survival {

extern const model::FeatureRules kRules;  // rules/feature.cpp
extern const DaemonFeature kDaemon;       // daemon/feature.cpp

}  // namespace skep::survival
