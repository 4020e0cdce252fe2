// Reads lines from a terminal or a pipe, for a caller that has other things to poll.
//
// Waits with a timeout and reports Ctrl-C as an event. SIGINT is blocked for this thread and the
// threads it starts, so it also doesn't kill an in-process driver or a helper that inherits the
// mask.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

#include "core/model/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::cli {

enum class Heard : uint8_t { nothing, line, interrupt, end };

class InputLines {
 public:
  // The caller keeps ownership of `descriptor`. Requires: no other thread is running yet.
  static Result<InputLines> on(int descriptor);

  // Waits for up to `timeout_ms`. After `line`, `text()` is the line without its terminator. An
  // unterminated last line counts; every later call returns `end`. Errors: a line over 2 MiB.
  Result<Heard> next(int timeout_ms);
  const std::string& text() const { return text_; }
  // Whether Ctrl-C was pressed. Doesn't consume any lines.
  bool interrupted();

 private:
  InputLines(int descriptor, int signals) : descriptor_(descriptor), signals_(signals) {}
  bool take_line();

  int descriptor_;
  Descriptor signals_;
  std::string buffer_;
  std::string text_;
  bool ended_ = false;
};

}  // namespace skep::cli
