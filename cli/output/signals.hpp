// Turns signals into a file that poll() can wait for, together with sockets. The handler writes each signal's number into a pipe.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <signal.h>

#include <map>
#include <optional>
#include <vector>

#include "core/base/result.hpp"

namespace skep::cli {

// The handlers and the pipe are global, so use it from one thread. If objects are nested, the inner one also gets the
// outer one's signals.
class CaughtSignals {
 public:
  // Catches these signals from now on. Errors: internal if there is no descriptor left.
  static Result<CaughtSignals> start(const std::vector<int>& numbers);
  CaughtSignals(CaughtSignals&&) = default;
  ~CaughtSignals() { stop(); }

  // Readable while a signal waits for next(). It stays open.
  int file() const;
  // Takes the oldest signal that was caught, without blocking.
  std::optional<int> next();
  // Restores the earlier handlers. Signals that weren't taken now have their usual effect.
  void stop();

 private:
  CaughtSignals() = default;

  std::map<int, struct sigaction> earlier_;
};

}  // namespace skep::cli
