// Catch2's implementation. It takes long to compile, so all test programs share this file.
// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/runner.hpp"

#define CATCH_CONFIG_RUNNER
#include <catch2/catch.hpp>

int skep::test::run_tests(int count, char** arguments) {
  return Catch::Session().run(count, arguments);
}
