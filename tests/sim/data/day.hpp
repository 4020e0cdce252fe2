// One random day of a cluster with data. Each step is a user's command or a fault. Between two steps the nodes,
// the leader's operations and the standbys' jobs go on for a while, one action at a time. The same happens
// between the steps of a backup or a restore.
//
// Besides the rules of ledger.hpp, it checks that:
//
//   - what a backup or a move stops, it starts again, also on a node that is paused or full;
//   - when the faults end, each operation ends, and each standby catches up or says why it can't;
//   - a replica whose only mount is a folder to which nobody has written doesn't wait for a node.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "tests/sim/seeds.hpp"

namespace skep::sim {

// Returns the first rule that was broken.
std::optional<std::string> run_day(uint64_t seed, bool traces, Counts& counts);

}  // namespace skep::sim
