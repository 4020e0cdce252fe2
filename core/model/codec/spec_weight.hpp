// A spec's *weight*: what one of its tasks costs the managers, as a multiple of a typical task.
//
// The leader compares specs, expands templates and scans lists for each task. So every limit on a
// number of tasks counts them by this weight. The formula includes the spec's encoded size, which
// covers all fields, even future ones. Only fields that cost more than copying add extra weight.
//
// The store keeps each spec's weight. See docs/internals/planning.md#batches.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/model/objects.hpp"

namespace skep::codec {

// Estimates the relative cost of processing one task of this spec (its weight), which is at least
// 1. Takes time linear in the spec's size. Pure; any thread.
size_t spec_weight(const model::ServiceSpec& spec);

}  // namespace skep::codec
