// The command line of the simulators that run the planner alone: [SEED] [--seeds N] [--from BASE] [--trace].
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace skep::sim {

// How often each thing has happened, by its name in the summary.
using Counts = std::map<std::string, uint64_t>;
// Returns the first rule that was broken.
using RunSeed = std::optional<std::string> (*)(uint64_t seed, bool traces, Counts& counts);

// Stops at the first seed that fails. Takes main()'s arguments, and returns its exit code.
int run_each_seed(const char* command, RunSeed run, int argc, char** argv);

}  // namespace skep::sim
