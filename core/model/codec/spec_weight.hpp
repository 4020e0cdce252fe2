// What one task of a spec costs the managers, as a multiple of what a usual task costs.
//
// The leader compares specs, expands templates and goes through lists for each task. So every limit
// on a number of tasks counts them by this weight. The encoded size covers all fields, also future
// ones. A field needs a term of its own only if it costs more than to copy it.
//
// The store keeps each spec's weight. See docs/decisions/0101.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::codec {

// At least 1. Linear in the spec's size. Pure; any thread.
size_t spec_weight(const model::ServiceSpec& spec);

}  // namespace skep::codec
