// The command line of both simulators. It runs seeds in parallel and prints how to repeat a
// failure.
//
//   SEED [--trace]            one run; with --trace every event of it
//   --seeds N [--from BASE]   many; BASE is drawn and printed if it is not given
//   --steps T   ticks of virtual time in the phase with faults    --jobs J   processes
//   --twice     each seed twice, to compare the traces' hashes
//   --sqlite    on the daemon's own log store; slower, and not repeatable to the bit
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "tests/sim/trace.hpp"

namespace skep::sim {

struct RunOptions {
  uint64_t seed = 0;
  uint64_t ticks = 2000;  // of 50 ms of virtual time, in the phase with faults
  bool print_trace = false;
  bool sqlite = false;  // use the real log store, not the journal
};

struct RunResult {
  std::optional<std::string> failure;
  uint64_t trace_hash = 0;
  uint64_t steps = 0;       // of the code under test
  uint64_t committed = 0;   // entries
  uint64_t operations = 0;  // of clients
  uint64_t leaders = 0;     // elected
  WhatCounts happened{};
};

struct Simulator {
  const char* command;  // as a user types it
  bool takes_sqlite = false;
  What first_kind;  // its records are of the kinds from here to `last_kind`
  What last_kind;
  RunResult (*run)(const RunOptions& options, TraceRing& ring);
};

// Takes main()'s arguments and returns its exit code: 1 if a seed failed, 2 for a wrong argument.
int run_seeds(const Simulator& simulator, int count, char** words);

}  // namespace skep::sim
