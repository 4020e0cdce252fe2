// The parts of the history, for the programs' lists of features. README.md explains it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep {
struct DaemonFeature;
namespace model {
struct FeatureRules;
}
}  // namespace skep

namespace skep::history {

extern const model::FeatureRules kRules;  // rules/feature.cpp
extern const DaemonFeature kDaemon;       // daemon/feature.cpp

}  // namespace skep::history
