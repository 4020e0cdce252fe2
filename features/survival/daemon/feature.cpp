// This feature does no I/O, so skepd gets only its rules.
// SPDX-License-Identifier: Apache-2.0
#include "features/survival/feature.hpp"

#include "daemon/features.hpp"

namespace skep::survival {

constinit const DaemonFeature kDaemon = {.rules = &kRules};

}  // namespace skep::survival
