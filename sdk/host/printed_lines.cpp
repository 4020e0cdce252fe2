// Assembles lines from chunks.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/host/printed_lines.hpp"

#include <utility>

#include "sdk/host/helper.hpp"
#include "sdk/host/utf8.hpp"

namespace skep::host {
namespace {

constexpr uint32_t kLinesPerSecondMax = 1000;

}  // namespace

void PrintedLines::take(std::string_view piece) {
  while (!piece.empty()) {
    const size_t end = piece.find('\n');
    const std::string_view part = piece.substr(0, end);
    // A longer line is truncated: the remainder would be useless without its beginning.
    begun_.append(part.substr(0, kLogLineMax - std::min(begun_.size(), kLogLineMax)));
    if (end == std::string_view::npos) return;
    print(std::exchange(begun_, {}));
    piece.remove_prefix(end + 1);
  }
}

void PrintedLines::end() {
  if (!begun_.empty()) print(std::exchange(begun_, {}));
  report_dropped();
}

void PrintedLines::print(std::string_view line) {
  const auto now = std::chrono::steady_clock::now();
  if (now - second_begin_ >= std::chrono::seconds(1)) {
    report_dropped();
    second_begin_ = now;
    in_second_ = 0;
  }
  if (++in_second_ > kLinesPerSecondMax) {
    ++dropped_;
  } else {
    events_.printed(readable(line, kLogLineMax));
  }
}

void PrintedLines::report_dropped() {
  if (dropped_ == 0) return;
  events_.printed("(" + std::to_string(std::exchange(dropped_, 0)) +
                  " further lines were dropped: it printed more than " +
                  std::to_string(kLinesPerSecondMax) + " in a second)");
}

}  // namespace skep::host
