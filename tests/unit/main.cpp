// The default main() of test programs. The linker leaves it out if a program has its own.
// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/runner.hpp"

int main(int count, char** arguments) {
  return skep::test::run_tests(count, arguments);
}
