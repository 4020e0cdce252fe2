// The only code that reads clocks. Everything else has the time passed in.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>

#include "core/base/time.hpp"

namespace skep::base {

// A reading of the monotonic clock. Asio's timers accept it.
using MonoTime = std::chrono::steady_clock::time_point;

// Unix time; may jump. For display and for deadlines stored in objects. [any-thread]
model::WallTime wall_now();

// CLOCK_MONOTONIC; for leases, ticks and time-outs. [any-thread]
std::chrono::nanoseconds mono_now();
// mono_now() as a time point. [any-thread]
inline MonoTime mono_time() {
  return MonoTime(mono_now());
}

// The time until the monotonic clock next reaches a multiple of `period`, which must be positive.
// Periodic jobs that sleep for this time share one wake-up of the process, and a wake-up costs more
// than most of these jobs. [any-thread]
inline std::chrono::nanoseconds until_next(std::chrono::nanoseconds period) {
  return period - mono_now() % period;
}

}  // namespace skep::base
