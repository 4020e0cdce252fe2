// Runs one conformance test case in its own process: forks, monitors, and cleans up.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "lib/conformance/case.hpp"

namespace skep::conformance {

struct Ended {
  Verdict verdict = Verdict::failed;
  std::string text;  // the finding or the reason, as in CaseResult
  std::vector<Observation> observations;
};

// Runs the case in a forked child and waits for it. Creates and removes `scratch`. The case fails
// if the child dies or times out. Requires a single-threaded process.
Ended run_in_child(const Plugin& plugin, const Case& about, const std::string& scratch);
// Runs the case in this process, for debugging.
Ended run_here(const Plugin& plugin, const Case& about, const std::string& scratch);

// Mount points at or below `folder`, innermost last, from /proc/self/mountinfo. A path mounted
// twice is listed twice. Fails if mountinfo can't be read; the caller must then remove nothing
// under `folder`.
Result<std::vector<std::string>> mounts_below(const std::string& folder);

// Records the last call to the driver in shared memory. If the child process that runs a test case
// dies, the test runner can still read which call that was.
class Crumb {
 public:
  Crumb();  // shared memory
  ~Crumb();
  Crumb(const Crumb&) = delete;
  Crumb& operator=(const Crumb&) = delete;
  void write(std::string_view text);
  std::string read() const;

 private:
  char* page_ = nullptr;
};

}  // namespace skep::conformance
