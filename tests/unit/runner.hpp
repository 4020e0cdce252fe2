// Runs a program's Catch2 tests. For a test program that needs a main() of its own.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep::test {

// Takes main()'s arguments and returns its exit status.
int run_tests(int count, char** arguments);

}  // namespace skep::test
