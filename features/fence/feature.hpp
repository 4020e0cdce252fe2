// Fences, which stop the writers of a node that the managers have lost: see README.md.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep {
struct DaemonFeature;
namespace model {
struct FeatureRules;
}
}  // namespace skep

namespace skep::fence {

extern const model::FeatureRules kRules;  // rules/feature.cpp
extern const DaemonFeature kDaemon;       // daemon/feature.cpp

}  // namespace skep::fence
