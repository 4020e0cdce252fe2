// Writes a plugin's messages to the daemon's log, one per line, tagged with the plugin and the
// operation, if any.
//
// Each plugin has its own level, which can change at any time. It overrides the daemon's, so one
// driver can log at "debug" while the rest stays quiet. Lines below the level are dropped even if
// the driver sends them. Lines beyond a thousand per second are also dropped, and that is reported
// with the next accepted line.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "daemon/base/clock.hpp"

namespace skep::drivers {

// Converts "debug", "info", "warning" or "error" to SKEP_LOG_*. Errors: invalid for anything else.
Result<int32_t> log_level_of(std::string_view word);
std::string_view log_level_word(int32_t level);

// The newest lines of one plugin, for `skep plugin logs`. They outlive its processes and versions, but not skepd.
// [any-thread]
class LogHistory {
 public:
  struct Line {
    uint64_t number = 0;  // from 1
    model::WallTime time;
    int32_t level = 0;  // SKEP_LOG_*
    std::string text;
  };

  void add(int32_t level, std::string text);
  // The lines with a higher number than `number`, oldest first.
  std::vector<Line> after(uint64_t number) const;

 private:
  mutable std::mutex mutex_;
  std::deque<Line> lines_;
  size_t bytes_ = 0;
};

class PluginLog {
 public:
  // `history` may be null.
  PluginLog(std::string name, int32_t level, std::shared_ptr<LogHistory> history = nullptr);
  PluginLog(const PluginLog&) = delete;
  PluginLog& operator=(const PluginLog&) = delete;

  // All methods are [any-thread]. `number` identifies the driver call, or is 0 outside a call.
  void line(uint64_t number, int32_t level, std::string_view message) const;
  void misbehaves(uint64_t number, std::string_view how) const;
  int32_t level() const { return level_; }
  void set_level(int32_t level) { level_ = level; }
  const std::string& name() const { return name_; }

 private:
  // Whether the rate limit allows another line. If so, sets `dropped` to the number of lines
  // refused since the last allowed one.
  bool admits(uint64_t& dropped) const;

  const std::string name_;
  const std::shared_ptr<LogHistory> history_;
  std::atomic<int32_t> level_;
  mutable std::mutex mutex_;
  // Guarded by the mutex.
  mutable base::MonoTime second_begin_;
  mutable uint32_t in_second_ = 0;
  mutable uint64_t dropped_ = 0;
};

}  // namespace skep::drivers
