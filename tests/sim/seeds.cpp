// Runs seeds one after another, and prints how to repeat a failure.
// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/seeds.hpp"

#include <fmt/core.h>

#include <cinttypes>
#include <csignal>
#include <random>

#include "core/base/text.hpp"

namespace skep::sim {
namespace {

char seed_line[64];

}  // namespace

int run_each_seed(const char* command, RunSeed run, int argc, char** argv) {
  uint64_t from = (uint64_t{std::random_device()()} << 16) % 1'000'000'000'000, seeds = 1000;
  bool traces = false;
  for (int i = 1; i < argc; ++i) {
    const std::string_view word = argv[i];
    traces |= word == "--trace";
    if (word == "--trace") continue;
    const bool is_named = (word == "--seeds" || word == "--from") && i + 1 < argc;
    const auto number = model::parse_number<uint64_t>(is_named ? argv[++i] : word);
    if (!number) {
      fmt::print(stderr, "usage: {} [SEED] [--seeds N] [--from BASE] [--trace]\n", command);
      return 2;
    }
    (word == "--seeds" ? seeds : from) = *number;
    if (!is_named) seeds = 1;
  }
  std::setvbuf(stdout, nullptr, _IOLBF, 0);  // a failed assertion must not swallow the trace
  std::signal(SIGABRT, [](int) { std::fputs(seed_line, stderr); });
  Counts counts;
  for (uint64_t seed = from; seed < from + seeds; ++seed) {
    std::snprintf(seed_line, sizeof seed_line, "again: %s %" PRIu64 " --trace\n", command, seed);
    if (const auto failure = run(seed, traces, counts)) {
      fmt::print("{}\n{}", *failure, seed_line);
      return 1;
    }
  }
  std::string summary;
  for (const auto& [name, count] : counts)
    model::append_item(summary, ", ", fmt::format("{} {}", count, name));
  fmt::print("{} seeds from {} on: {}\n", seeds, from, summary);
  return 0;
}

}  // namespace skep::sim
