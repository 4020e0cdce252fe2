// The empty list of features, for the jobs and the tests that link only a part of `skep`. It is linked as
// core/no_features.cpp is.
// SPDX-License-Identifier: Apache-2.0
#include "cli/features.hpp"

namespace skep {

const std::vector<const CliFeature*>& cli_features() {
  static const std::vector<const CliFeature*> none;
  return none;
}

}  // namespace skep
