// The list of skepd's features. No other file of skepd names one.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/features.hpp"

#include "features/address/feature.hpp"
#include "features/backup/feature.hpp"
#include "features/fence/feature.hpp"
#include "features/history/feature.hpp"
#include "features/https/feature.hpp"
#include "features/image_notices/feature.hpp"
#include "features/notify/feature.hpp"
#include "features/one_off/feature.hpp"
#include "features/plugins/feature.hpp"
#include "features/standby/feature.hpp"
#include "features/survival/feature.hpp"

namespace skep {

const std::vector<const DaemonFeature*>& daemon_features() {
  static const std::vector<const DaemonFeature*> all = {
      &https::kDaemon,   &backup::kDaemon,   &one_off::kDaemon,       &notify::kDaemon,
      &plugins::kDaemon, &standby::kDaemon,  &image_notices::kDaemon, &address::kDaemon,
      &fence::kDaemon,   &survival::kDaemon, &history::kDaemon,
  };
  return all;
}

const std::vector<const model::FeatureRules*>& model::feature_rules() {
  static const auto all = [] {
    std::vector<const FeatureRules*> rules;
    for (const DaemonFeature* feature : daemon_features()) rules.push_back(feature->rules);
    return rules;
  }();
  return all;
}

}  // namespace skep
