// The entry point of the conformance kit, the test suite for drivers: runs the test cases that
// apply to a driver library, and reports which rules of the driver contract it follows.
//
// Every case runs in its own child process, so a crash or a hang fails only that case. The child
// loads the driver in a helper process or, with Mode::in_process, into itself. One exception helps
// debugging: in-process with exactly one case selected, nothing is forked. A case's scratch
// directory (files, mounts) is cleaned up afterwards.
//
// A driver that changes networks gets a new network namespace for each case, wherever the kit was
// started. A case that runs without a fork leaves this process in that namespace.
//
// A case passes, fails (with the rule, the operation, its request, and the expected and actual
// result) or is skipped (with the reason). Some rules are checked in every call. If such a rule N
// is broken, the report ends with an extra failure named generic.seen.rule-N.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <iosfwd>
#include <string>
#include <vector>

#include "core/base/result.hpp"

namespace skep::conformance {

enum class Mode : uint8_t { process, in_process };

struct KitOptions {
  std::string file;  // the driver's .so; made absolute
  Mode mode = Mode::process;
  std::string filter;        // globs over case names, "volume.life.*,*.fuzz.*"; empty: all
  std::string config;        // JSON object, the driver's configuration; empty: made from its schema
  std::string profile;       // path of a JSON file with facts about the driver
                             // (docs/drivers/conformance.md); empty: none
  std::string host_program;  // skep-plugin-host; empty: beside this program, or in PATH
  std::string scratch;       // working directory; empty: the system's temporary directory
  std::string junit;         // where to write the JUnit file; empty: nowhere
  // The longest wait for any reply. 0 means the operation's own deadline.
  int64_t timeout_ms = 0;
};

enum class Verdict : uint8_t { passed, failed, skipped };

struct CaseResult {
  std::string name;
  std::string sentence;  // "rule 11: an operation completes exactly once"
  Verdict verdict = Verdict::passed;
  // For a failed case, the multi-line failure report. For a skipped case, the reason.
  std::string text;
  int64_t took_ms = 0;
};

struct KitReport {
  std::vector<CaseResult> cases;
  int64_t took_ms = 0;
  int failed() const;
  int skipped() const;
  // 0 all passed or skipped, 1 a case failed.
  int exit_code() const { return failed() == 0 ? 0 : 1; }
};

// Exit code when the kit can't run at all.
inline constexpr int kExitCannotRun = 2;

// Runs the selected cases and blocks until they finish. Writes one line per finished case, and the
// findings, to `progress`. Requires a single-threaded process (it forks). Returns an error if the
// kit can't run (no such file, a bad profile, no case matches); the exit code is then
// kExitCannotRun.
Result<KitReport> run_kit(const KitOptions& options, std::ostream& progress);

// The cases that run_kit would run, one per line: name, rule, description.
Result<std::vector<std::string>> list_cases(const KitOptions& options);

// The main function of `skep plugin test` and `skep-plugin-test`: parses the arguments, runs or
// lists the cases, prints to the two streams, and returns the exit code.
int kit_main(const std::vector<std::string>& words, std::ostream& out, std::ostream& err);

}  // namespace skep::conformance
