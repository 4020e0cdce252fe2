// The only place where the CLI reads the clock; all other code is passed the time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/time.hpp"

namespace skep::cli {

model::WallTime now();

}  // namespace skep::cli
