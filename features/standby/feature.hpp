// The parts of standby copies, for the programs' lists of features. README.md explains them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep {
struct CliFeature;
struct DaemonFeature;
namespace model {
struct FeatureRules;
}
}  // namespace skep

namespace skep::standby {

extern const model::FeatureRules kRules;  // rules/feature.cpp
extern const DaemonFeature kDaemon;       // daemon/feature.cpp
extern const CliFeature kCli;             // cli/feature.cpp

}  // namespace skep::standby
