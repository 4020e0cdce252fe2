// Catch2's implementation. It takes long to compile, so all test programs share this file.
// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/runner.hpp"

#define CATCH_CONFIG_RUNNER
#include <catch2/catch.hpp>

constexpr bool kDailyBuild = SKEP_DAILY_BUILD;

int skep::test::run_tests(int count, char** arguments) {
  Catch::Session session;
  if (const int status = session.applyCommandLine(count, arguments); status != 0) return status;
  auto& filters = session.configData().testsOrTags;
  // With a filter, Catch2 2 would also run the hidden cases, whose tag is [.].
  if (kDailyBuild && filters.empty()) filters.emplace_back("~[endurance]~[.]");
  return session.run();
}

unsigned skep::test::repeats(unsigned full) {
  return kDailyBuild ? (full + 9) / 10 : full;
}
