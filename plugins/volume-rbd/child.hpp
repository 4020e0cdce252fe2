// Runs whatever may wait for the storage in a child process.
//
// A thread that waits for a dead disk can't be interrupted. The host would kill the driver, and the
// calls for all other volumes with it. A child is killed instead when its call is cancelled or near
// its deadline; the functions then throw as sdk::end_if_unwanted() does. It also dies with the
// driver, so it never races with the next one. Any thread.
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

// No limit besides the call's deadline.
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

// Starts a program that outlives the driver. `prepare` runs first in its process, as for attempt().
void start_daemon(const Arguments& command, const std::function<bool()>& prepare);

// Runs `calls`, which may make only system calls. Returns 0 if it returns true, or else its errno.
int attempt(const std::function<bool()>& calls);

// Unless `error` is 0, throws it as std::system_error.
void check(int error, const std::string& doing);

// Polls `holds`. Returns false if it is still false after `timeout`.
bool wait_until(const std::function<bool()>& holds, std::chrono::seconds timeout = kUntilDeadline);

}  // namespace skep::volume_rbd
