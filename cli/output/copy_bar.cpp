// Draws the bar on one line, ten times a second at most.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/copy_bar.hpp"

#include <unistd.h>

#include <algorithm>

#include "cli/clock.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"

namespace skep::cli {
namespace {

void draw_bar_line(const std::string& line) {
  if (is_terminal(STDERR_FILENO)) print_raw("\x1b[2K" + model::printable(line) + "\r", stderr);
}

}  // namespace

CopyBar::CopyBar(std::string name, uint64_t total)
    : name_(std::move(name)), total_(total), due_at_(now() + std::chrono::milliseconds(500)) {}

CopyBar::~CopyBar() {
  if (is_shown_) draw_bar_line("");
}

void CopyBar::operator()(uint64_t bytes) {
  if (now() < due_at_) return;
  due_at_ = now() + std::chrono::milliseconds(100);
  is_shown_ = true;
  std::string text = format_decimal_bytes(bytes);
  if (total_ > 0) {
    constexpr uint64_t kWidth = 30;
    const size_t done = std::min(kWidth, bytes * kWidth / total_);
    text = "[" + std::string(done, '=') + ">" + std::string(kWidth - done, ' ') + "] " + text +
           "/" + format_decimal_bytes(total_);
  }
  draw_bar_line(name_ + ": " + text);
}

}  // namespace skep::cli
