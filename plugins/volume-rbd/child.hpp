// Uses child processes for all programs and system calls that may hang on the storage.
//
// A thread that waits for a dead disk can't be interrupted. The plugin host would kill the driver,
// and with it the calls for all other volumes. A child can be killed on its own when its call is
// cancelled or near its deadline; the functions then throw as sdk::throw_if_cancelled() does. A child
// also dies with the driver, so it never races with a restarted driver. Any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "skep/cpp/driver.hpp"

namespace skep::volume_rbd {

using sdk::Failure;
using sdk::json;
using Arguments = std::vector<std::string>;

// A timeout so long that only the deadline of the current driver call applies.
inline constexpr std::chrono::seconds kUntilDeadline = std::chrono::hours(1);

struct Exit {
  int status = 0;
  std::string output;
  std::string error_text;  // the program's name and the end of its error messages, on one line

  // Returns the output. Throws SKEP_E_UNAVAILABLE with the program's error message unless the
  // status is 0.
  std::string checked() const;
};

// Runs a program from PATH. Throws SKEP_E_UNAVAILABLE if it hasn't ended after `timeout`.
Exit run(const Arguments& command, std::chrono::seconds timeout = kUntilDeadline);

// Starts a program that outlives the driver. `prepare` runs in the child between fork and exec, so
// it may only make system calls.
void start_daemon(const Arguments& command, const std::function<bool()>& prepare);

// Runs `calls` in a forked child, where it may only make system calls. Returns 0 if `calls` returns
// true, and otherwise the child's errno.
int attempt(const std::function<bool()>& calls);

// Unless `error` is 0, throws it as std::system_error.
void check(int error, const std::string& doing);

// Polls `holds`. Returns false if it is still false after `timeout`.
bool wait_until(const std::function<bool()>& holds, std::chrono::seconds timeout = kUntilDeadline);

}  // namespace skep::volume_rbd
