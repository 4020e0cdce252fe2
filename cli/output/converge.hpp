// Waits for a service to converge, and shows its progress.
//
// Draws progress bars on a terminal, and one line per change when piped. Interrupting the wait
// (Ctrl-C) leaves the service alone and prints how to keep watching it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <string>

#include "cli/client/daemon.hpp"
#include "cli/clock.hpp"
#include "cli/grammar/grammar.hpp"
#include "cli/output/progress.hpp"
#include "core/model/releases.hpp"

namespace skep::cli {

inline constexpr int kInterruptedCode = 130;  // as a shell reports Ctrl-C

// The flags of a command that waits for several services. It declares --dry-run itself.
struct WaitOptions {
  bool detach = false, quiet = false, dry_run = false;
  std::optional<int64_t> timeout_ns;

  void declare(const Command& command, const char* detach_help = "Don't wait for the tasks") {
    command.flag("-d,--detach", detach, detach_help);
    command.flag("-q,--quiet", quiet, "Don't show the progress");
    command.duration("--timeout", timeout_ns, "How long to wait; 0 for no limit (default 10m)");
  }
  model::Nanoseconds timeout() const {
    constexpr model::Nanoseconds kNever = std::chrono::hours(24 * 365);
    const model::Nanoseconds limit(timeout_ns.value_or(model::kDeployTimeoutDefault.count()));
    return limit.count() <= 0 ? kNever : std::min(limit, kNever);
  }
  // When a wait that begins now must end.
  model::WallTime deadline() const { return now() + timeout(); }
};

struct ConvergeOptions {
  bool quiet = false;
  bool awaits_run = false;  // waits for a scheduled job too, because the command has started a run
  bool fails_if_undone = false;  // the command has begun an update, so a rollback is its failure
};

// Calls `poll` repeatedly and draws its lines, until it reports an end. Returns `succeeded`, or
// `waiting` after Ctrl-C. Errors: conflict if `poll` reports `failed`, and `poll`'s own errors.
Result<ProgressEnd> show_progress(const std::function<Result<ProgressStep>()>& poll,
                                  const ConvergeOptions& options);

// Blocks until the service has converged, the job is complete, or the user interrupts. Fails if the
// update or rollback pauses, or the job fails. `service` is a name or an id, and is displayed as
// given.
Status wait_until_converged(const Daemon& daemon, const std::string& service,
                            const ConvergeOptions& options);

}  // namespace skep::cli
