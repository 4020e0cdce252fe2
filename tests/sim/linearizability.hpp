// Checks one register's history for linearizability.
//
// The general search is exponential in the number of concurrent operations, and giving up proves
// nothing. But each register counts its writes and each result includes the count, so every
// operation's position is known. Two checks remain. First, no operation may finish before one at an
// earlier position starts. Second, positions without a known write must be filled by writes of
// unknown outcome, which may take effect any time after they start, or never. The earliest are used
// first, since a later position accepts any write that an earlier one does.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "tests/sim/state_machine.hpp"

namespace skep::sim {

struct HistoryEntry {
  bool is_write = false;
  uint64_t called = 0;               // any clock whose timestamps are unique in a history
  std::optional<uint64_t> returned;  // nullopt: the outcome is not known
  uint64_t written = 0;              // a write's value: unique and non-zero
  Register result;                   // the register as read, or just after the write
};

enum class Verdict { linearizable, impossible };

// The register starts as {0, 0}. Reads without an outcome are ignored.
Verdict check(const std::vector<HistoryEntry>& history);

}  // namespace skep::sim
