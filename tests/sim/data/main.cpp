// skep_sim_data: runs one day (day.hpp) for each seed, and stops at the first that breaks a rule.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <cinttypes>
#include <csignal>
#include <random>

#include "core/base/text.hpp"
#include "tests/sim/data/day.hpp"

namespace {

char seed_line[64];

}  // namespace

int main(int argc, char** argv) {
  uint64_t from = (uint64_t{std::random_device()()} << 16) % 1'000'000'000'000, seeds = 1000;
  bool traces = false;
  for (int i = 1; i < argc; ++i) {
    const std::string_view word = argv[i];
    traces |= word == "--trace";
    if (word == "--trace") continue;
    const bool is_named = (word == "--seeds" || word == "--from") && i + 1 < argc;
    const auto number = skep::model::parse_number<uint64_t>(is_named ? argv[++i] : word);
    if (!number) {
      std::fputs("usage: skep_sim_data [SEED] [--seeds N] [--from BASE] [--trace]\n", stderr);
      return 2;
    }
    (word == "--seeds" ? seeds : from) = *number;
    if (!is_named) seeds = 1;
  }
  std::setvbuf(stdout, nullptr, _IOLBF, 0);  // a failed assertion must not swallow the trace
  std::signal(SIGABRT, [](int) { std::fputs(seed_line, stderr); });
  skep::sim::Counts counts;
  for (uint64_t seed = from; seed < from + seeds; ++seed) {
    std::snprintf(seed_line, sizeof seed_line, "again: skep_sim_data %" PRIu64 " --trace\n", seed);
    if (const auto failure = skep::sim::run_day(seed, traces, counts)) {
      fmt::print("{}\n{}", *failure, seed_line);
      return 1;
    }
  }
  std::string summary;
  for (const auto& [name, count] : counts)
    skep::model::append_item(summary, ", ", fmt::format("{} {}", count, name));
  fmt::print("{} seeds from {} on: {}\n", seeds, from, summary);
  return 0;
}
