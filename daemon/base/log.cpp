// Writes the daemon's log. This is the only file that uses spdlog; tools/tidy.py enforces that.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/log.hpp"

#include <spdlog/pattern_formatter.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>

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

// Writes a message's syslog priority, a digit.
class PriorityFlag final : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm&,
              spdlog::memory_buf_t& line) override {
    constexpr std::string_view kByLevel = "776432";  // from trace to critical
    line.push_back(kByLevel.at(static_cast<size_t>(message.level)));
  }
  std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<PriorityFlag>();
  }
};

}  // namespace

bool is_journal(int file) {
  const char* stream = std::getenv("JOURNAL_STREAM");
  struct stat facts = {};
  return stream != nullptr && fstat(file, &facts) == 0 &&
         stream == fmt::format("{}:{}", facts.st_dev, facts.st_ino);
}

void adapt_log_to_journal() {
  if (!is_journal(STDOUT_FILENO)) return;
  auto formatter = std::make_unique<spdlog::pattern_formatter>();
  formatter->add_flag<PriorityFlag>('*').set_pattern("<%*>%v");
  spdlog::set_formatter(std::move(formatter));
}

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
