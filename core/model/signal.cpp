// Names without "SIG", numbers, and the real-time signals, which count from either end.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/signal.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <string>

#include "core/model/words.hpp"

namespace skep::model {
namespace {

constexpr int kLast = 64;
constexpr int kRealtimeOffsetMax = 30;  // from SIGRTMIN, 34 for programs, to SIGRTMAX
constexpr std::array<std::string_view, 34> kNames = {
    "HUP",  "INT",  "QUIT", "ILL",    "TRAP", "ABRT",  "IOT",   "BUS",  "FPE",
    "KILL", "USR1", "SEGV", "USR2",   "PIPE", "ALRM",  "TERM",  "CHLD", "CLD",
    "CONT", "STOP", "TSTP", "TTIN",   "TTOU", "URG",   "XCPU",  "XFSZ", "PROF",
    "IO",   "POLL", "PWR",  "STKFLT", "SYS",  "WINCH", "VTALRM"};

// "RTMIN", "RTMIN+3", "RTMAX-1".
bool is_realtime(std::string_view name) {
  const bool from_min = name.starts_with("RTMIN");
  if (!from_min && !name.starts_with("RTMAX")) return false;
  name.remove_prefix(5);
  if (name.empty()) return true;
  if (name.front() != (from_min ? '+' : '-')) return false;
  const std::optional<int> offset = parse_number<int>(name.substr(1));
  return offset && *offset >= 0 && *offset <= kRealtimeOffsetMax;
}

}  // namespace

bool is_signal(std::string_view text) {
  if (const std::optional<int> number = parse_number<int>(text))
    return *number >= 1 && *number <= kLast;
  std::string name(text);
  std::ranges::transform(name, name.begin(), [](char c) {
    return c >= 'a' && c <= 'z' ? static_cast<char>(c - 32) : c;
  });
  if (name.starts_with("SIG")) name.erase(0, 3);
  return std::ranges::find(kNames, name) != kNames.end() || is_realtime(name);
}

}  // namespace skep::model
