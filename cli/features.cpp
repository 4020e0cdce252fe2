// The list of the `skep` command's features. No other file of that program names one.
// SPDX-License-Identifier: Apache-2.0
#include "cli/features.hpp"

#include "features/address/feature.hpp"
#include "features/backup/feature.hpp"
#include "features/https/feature.hpp"
#include "features/image_notices/feature.hpp"
#include "features/notify/feature.hpp"
#include "features/one_off/feature.hpp"
#include "features/plugins/feature.hpp"
#include "features/standby/feature.hpp"

namespace skep {

const std::vector<const CliFeature*>& cli_features() {
  static const std::vector<const CliFeature*> all = {
      &https::kCli,   &backup::kCli,  &one_off::kCli,       &notify::kCli,
      &plugins::kCli, &standby::kCli, &image_notices::kCli, &address::kCli,
  };
  return all;
}

}  // namespace skep
