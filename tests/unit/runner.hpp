// Runs a program's Catch2 tests, and keeps them short in a daily build.
//
// A daily build has no optimiser, sanitizer or coverage. It leaves out the cases with the tag
// [endurance], unless the command line selects cases. All other builds run everything at full size.
// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace skep::test {

// Takes main()'s arguments and returns its exit status. For a program with a main() of its own.
int run_tests(int count, char** arguments);

// The number of seeds or rounds to run: `full`, or in a daily build a tenth of it, rounded up.
unsigned repeats(unsigned full);

}  // namespace skep::test
