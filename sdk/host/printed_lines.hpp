// Splits a process's output into lines and rate-limits them for the log.
//
// The process is never blocked: excess output is read and counted. A driver that hangs on its own
// standard error would be very hard to diagnose.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace skep::host {

class HelperEvents;

class PrintedLines {
 public:
  // Lines are delivered to `events` through printed().
  explicit PrintedLines(HelperEvents& events) : events_(events) {}

  // Consumes a chunk of output, which may begin and end mid-line.
  void take(std::string_view piece);
  // Marks the end of the output and flushes an unterminated last line.
  void end();

 private:
  void print(std::string_view line);
  void report_dropped();

  HelperEvents& events_;
  std::string begun_;  // the current, incomplete line
  std::chrono::steady_clock::time_point second_begin_{};
  uint32_t in_second_ = 0;
  uint64_t dropped_ = 0;
};

}  // namespace skep::host
