// The empty list of features, for the programs that have none of their own. This file is a library
// by itself, so the linker leaves it out of a program that defines the function.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/features.hpp"

namespace skep::model {

const std::vector<const FeatureRules*>& feature_rules() {
  static const std::vector<const FeatureRules*> none;
  return none;
}

}  // namespace skep::model
