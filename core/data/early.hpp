// Completes the state of the early format (core/model/codec/early.hpp), which has no records of volumes.
//
// It knows data only by its claims and its tasks. So each of those gets a record, as if the leader had
// kept one all along. A volume that neither names stays unrecorded, like one that was made on a worker.
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/store/draft.hpp"
#include "core/store/store.hpp"

namespace skep::data {

// Whether the cluster's rows are still those of the early format.
bool is_early(const store::View& view);

// Adds the missing records. If all are committed already, raises the cluster to FeatureLevel::base
// instead. So a leader that dies halfway leaves the rest to the next one. Requires: is_early().
void complete_early_rows(store::Draft& draft);

// Does both steps for a state that no leader decides about, such as a backup's, if it is early.
void complete_early_rows(store::Store& store);

}  // namespace skep::data
