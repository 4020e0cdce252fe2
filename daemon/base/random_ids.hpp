// Generates object ids from the kernel's random number source.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/ids.hpp"

namespace skep::base {

class RandomIds final : public model::IdSource {
 public:
  model::IdBits next() override;
};

}  // namespace skep::base
