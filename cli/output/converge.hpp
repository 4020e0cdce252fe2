// Waits for a service to converge, and shows its progress.
//
// Draws progress bars on a terminal, and one line per change when piped. Interrupting the wait
// (Ctrl-C) leaves the service alone and prints how to keep watching it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/client/daemon.hpp"
#include "cli/output/progress.hpp"

namespace skep::cli {

struct ConvergeOptions {
  bool quiet = false;
  bool awaits_run = false;  // waits for a scheduled job too, because the command has started a run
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
