// The one way for a C++ test to say that it can't run here.
//
// Catch2 2 has no skipped tests, and its summary counts them as passed. tools/count_tests.py corrects that from the
// lines that skip() prints, as it does for scripts. Catch2 3's SKIP isn't used, so both versions count alike.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <unistd.h>

#include <catch2/catch.hpp>
#include <cstdlib>
#include <iostream>
#include <string_view>

namespace skep::testing {

// Ends the running test case as skipped. In main(), before any case runs, it ends the program with ctest's code for
// a skipped test. Main thread only.
[[noreturn]] inline void end_unrun(std::string_view kind, std::string_view reason) {
  const auto* const running = Catch::getCurrentMutableContext().getResultCapture();
  if (running == nullptr) {
    std::cout << kind << ": " << reason << std::endl;
    std::exit(77);
  }
  std::cout << kind << ": " << reason << " [" << running->getCurrentTestName() << "]" << std::endl;
  throw Catch::TestFailureException();  // Catch2 ends the case, and records no failure
}

// For a test that this machine can't run.
[[noreturn]] inline void skip(std::string_view reason) {
  end_unrun("SKIP", reason);
}

// For a test that lacks a program which ./dev installs or fetches. That fails CI.
[[noreturn]] inline void missing(std::string_view program) {
  end_unrun("MISSING", program);
}

inline void need_root() {
  if (geteuid() != 0) skip("needs root");
}

}  // namespace skep::testing
