// An address that survives: see README.md.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep {
struct CliFeature;
struct DaemonFeature;
namespace model {
struct FeatureRules;
}
}  // namespace skep

namespace skep::address {

extern const model::FeatureRules kRules;  // rules/feature.cpp
extern const DaemonFeature kDaemon;       // daemon/feature.cpp
extern const CliFeature kCli;             // cli/feature.cpp

}  // namespace skep::address
