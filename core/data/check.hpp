// The invariant of data, which transcripts and simulators check after every step:
//
//   1. One name on one node holds at most one copy. (A row can't have two main copies.)
//   2. Each claim points to a row, and a removed row stays only for a claim or a copy.
//   3. A task that has yet to start is on the main copy of its data, and no operation excludes it.
//   4. No two operations have the same volume.
//
// That nothing but a spare, a standby or an unwritten upload is overwritten is for the nodes to ensure
// (marks.hpp). Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/view.hpp"

namespace skep::data {

// Reads all rows. Requires: the planner has nothing left to do. Errors: internal, with the first breach.
Status check(const store::View& view);

}  // namespace skep::data
