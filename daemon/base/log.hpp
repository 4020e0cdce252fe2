// The daemon's log. Each line has a level and a module name. Only log.cpp depends on spdlog.
//
// Messages go to standard error, to be collected by whatever started skepd, such as systemd. [any
// thread]
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.hpp"

namespace skep::base {

enum class LogLevel : uint8_t { debug, info, warning, error };

// Hides messages below `level`, which is "debug", "info", "warning" or "error".
void set_log_level(std::string_view level);

void log(LogLevel level, std::string_view module, std::string_view message);

// Writes a line regardless of set_log_level(). Used for audit log entries, and for plugins, which
// have their own log levels.
void log_unfiltered(LogLevel level, std::string_view line);

inline void log_debug(std::string_view module, std::string_view m) {
  log(LogLevel::debug, module, m);
}
inline void log_info(std::string_view module, std::string_view m) {
  log(LogLevel::info, module, m);
}
inline void log_warning(std::string_view module, std::string_view m) {
  log(LogLevel::warning, module, m);
}
inline void log_error(std::string_view module, std::string_view m) {
  log(LogLevel::error, module, m);
}

// Whether this file descriptor leads to systemd's journal.
bool is_journal(int file);
// If the log goes to the journal, begins each line with its priority, in place of the time and the
// level. Call it before other threads log.
void adapt_log_to_journal();

}  // namespace skep::base
