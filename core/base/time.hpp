// Time types for the core, which is passed the time and never reads a clock.
//
// WallTime is stored in objects and shown to users (unix nanoseconds; zero is "not set").
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <compare>
#include <cstdint>

namespace skep::model {

using Nanoseconds = std::chrono::nanoseconds;

struct WallTime {
  int64_t unix_ns = 0;
  auto operator<=>(const WallTime&) const = default;
  explicit operator bool() const { return unix_ns != 0; }
  WallTime operator+(Nanoseconds d) const { return {unix_ns + d.count()}; }
  Nanoseconds operator-(WallTime other) const { return Nanoseconds(unix_ns - other.unix_ns); }
};

}  // namespace skep::model
