// Writes a plugin's messages to the daemon's log, subject to the plugin's log level and rate limit.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/plugin_log.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "skep/abi.h"

namespace skep::drivers {
namespace {

constexpr size_t kLogLineMax = 8u << 10;  // bytes
constexpr uint32_t kLinesPerSecondMax = 1000;
constexpr std::array<std::string_view, 4> kLevelNames = {"debug", "info", "warning", "error"};

}  // namespace

Result<int32_t> log_level_of(std::string_view word) {
  const auto found = std::find(kLevelNames.begin(), kLevelNames.end(), word);
  if (found == kLevelNames.end()) {
    return fail(ErrorKind::invalid,
                "a log level is debug, info, warning or error, not '" + std::string(word) + "'");
  }
  return static_cast<int32_t>(found - kLevelNames.begin());
}

std::string_view log_level_word(int32_t level) {
  return kLevelNames.at(static_cast<size_t>(std::clamp(level, SKEP_LOG_DEBUG, SKEP_LOG_ERROR)));
}

void LogHistory::add(int32_t level, std::string text) {
  constexpr size_t kLinesMax = 1000, kBytesMax = 128 << 10;
  const std::lock_guard lock(mutex_);
  bytes_ += text.size();
  lines_.push_back(
      {lines_.empty() ? 1 : lines_.back().number + 1, base::wall_now(), level, std::move(text)});
  for (; lines_.size() > kLinesMax || bytes_ > kBytesMax; lines_.pop_front())
    bytes_ -= lines_.front().text.size();
}

std::vector<LogHistory::Line> LogHistory::after(uint64_t number) const {
  const std::lock_guard lock(mutex_);
  return {std::ranges::upper_bound(lines_, number, {}, &Line::number), lines_.end()};
}

PluginLog::PluginLog(std::string name, int32_t level, std::shared_ptr<LogHistory> history)
    : name_(std::move(name)), history_(std::move(history)), level_(level) {}

bool PluginLog::admits(uint64_t& dropped) const {
  const std::lock_guard lock(mutex_);
  const auto now = base::mono_time();
  if (now - second_begin_ >= std::chrono::seconds(1)) {
    second_begin_ = now;
    in_second_ = 0;
  }
  if (in_second_ >= kLinesPerSecondMax) {
    ++dropped_;
    return false;
  }
  ++in_second_;
  dropped = std::exchange(dropped_, 0);
  return true;
}

void PluginLog::line(uint64_t number, int32_t level, std::string_view message) const {
  if (level < level_) return;
  uint64_t dropped = 0;
  if (!admits(dropped)) return;
  if (dropped > 0) {
    base::log_unfiltered(
        base::LogLevel::warning,
        fmt::format("plugin {}: ({} further lines were dropped: more than {} came in a second)",
                    name_, dropped, kLinesPerSecondMax));
  }
  base::LogLevel at = base::LogLevel::error;
  if (level <= SKEP_LOG_DEBUG) at = base::LogLevel::debug;
  if (level == SKEP_LOG_INFO) at = base::LogLevel::info;
  if (level == SKEP_LOG_WARNING) at = base::LogLevel::warning;
  const std::string tag = number == 0 ? name_ : fmt::format("{} [op {}]", name_, number);
  base::log_unfiltered(at, fmt::format("plugin {}: {}", tag, message.substr(0, kLogLineMax)));
  if (history_) history_->add(level, std::string(message.substr(0, kLogLineMax)));
}

void PluginLog::misbehaves(uint64_t number, std::string_view how) const {
  line(number, SKEP_LOG_ERROR, fmt::format("plugin misbehaving: {}", how));
}

}  // namespace skep::drivers
