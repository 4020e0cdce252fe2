// The empty list of features, for tests and benchmarks that link only a part of skepd. It is linked
// as core/no_features.cpp is.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/features.hpp"

namespace skep {

const std::vector<const DaemonFeature*>& daemon_features() {
  static const std::vector<const DaemonFeature*> none;
  return none;
}

}  // namespace skep
