// Terminal handling for the CLI: raw and no-echo modes, window size, prompts and output escaping.
//
// RawMode restores the terminal on destruction, and also when SIGINT, SIGTERM, SIGHUP or SIGQUIT
// kills the process: the handlers restore the saved settings, then let the signal take effect. Only
// one RawMode may exist at a time, because the saved settings are global.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.hpp"

struct termios;

namespace skep::cli {

struct TerminalSize {
  uint16_t rows = 0;
  uint16_t columns = 0;
  bool operator==(const TerminalSize&) const = default;
};

bool is_terminal(int file);
std::optional<TerminalSize> terminal_size(int file);

// Reads to the end of the line or file, byte by byte so that later input stays unread. Errors:
// invalid if the line is over 4 KiB.
Result<std::string> read_line(int file);

// Prompts on standard error and reads one line from the terminal `file` without echo.
Result<std::string> read_hidden_line(int file, const std::string& prompt);

class RawMode {
 public:
  // Switches the terminal `file` to raw mode.
  static Result<RawMode> enter(int file);
  // Disables echo and changes nothing else.
  static Result<RawMode> enter_silent(int file);
  RawMode(RawMode&& other) noexcept;
  RawMode(const RawMode&) = delete;
  RawMode& operator=(const RawMode&) = delete;
  ~RawMode();

 private:
  RawMode() = default;
  static Result<RawMode> change(int file, void (*settings)(termios*));
  bool active_ = false;
};

// From now on, stdout and stderr print control characters as JSON does (\u001b), except for line
// feeds, tabs and zero bytes. Almost any text may come from a hostile worker, and this way no
// command can forget to escape it.
void escape_standard_streams();
// Prints to stdout or stderr without escaping, for a container's own output or cursor movements.
// Returns false if the write fails.
bool print_raw(std::string_view bytes, FILE* to = stdout);

// Lines of a terminal that are updated in place, such as progress bars.
class TerminalRows {
 public:
  // Replaces the line called `name`, without wrapping. A new name gets a new line at the bottom.
  void draw(const std::string& name, const std::string& text);

 private:
  std::vector<std::string> names_;
};

// Prints and flushes a line. The line may contain text from a cluster, so it is made printable.
void say(const std::string& line, FILE* to = stdout);

// Prints the warning, asks whether to continue, and reads the answer from standard input.
bool confirmed(const char* warning);

}  // namespace skep::cli
