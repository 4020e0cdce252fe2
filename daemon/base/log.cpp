// Writes the daemon's log. This is the only file that uses spdlog; tools/tidy.py enforces that.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/log.hpp"

#include <spdlog/spdlog.h>

#include "core/base/printable.hpp"

namespace skep::base {
namespace {

spdlog::level::level_enum to_spdlog(LogLevel level) {
  switch (level) {
    case LogLevel::debug:
      return spdlog::level::debug;
    case LogLevel::info:
      return spdlog::level::info;
    case LogLevel::warning:
      return spdlog::level::warn;
    case LogLevel::error:
      return spdlog::level::err;
  }
  return spdlog::level::info;
}

}  // namespace

void set_log_level(std::string_view level) {
  spdlog::set_level(spdlog::level::from_str(std::string(level)));
}

void log(LogLevel level, std::string_view module, std::string_view message) {
  // Escaping keeps text from peers, users and drivers from forging a log line.
  spdlog::log(to_spdlog(level), "[{}] {}", module, model::printable(message));
}

void log_unfiltered(LogLevel level, std::string_view line) {
  // A cloned logger writes to the same sinks, but has its own level.
  const auto logger = spdlog::default_logger()->clone("");
  logger->set_level(spdlog::level::trace);
  logger->log(to_spdlog(level), "{}", model::printable(line));
}

}  // namespace skep::base
