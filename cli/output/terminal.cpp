// Switches terminal modes, escapes control characters in the CLI's output, and prompts the user.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/terminal.hpp"

#include <fmt/core.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <iostream>
#include <utility>
#include "cli/output/new_file.hpp"
#include "core/base/printable.hpp"
#include "core/base/text_file.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/platform.hpp"

namespace skep::cli {
namespace {

// The terminal settings to restore; global because signal handlers read them. They are written only
// while no handler is installed, so a handler never sees them half-written.
termios saved_settings;
volatile sig_atomic_t saved_file = -1;

constexpr size_t kAnswerBytesMax = 4096;  // for typed or piped input

constexpr std::array<int, 4> kEndingSignals = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};

void restore_and_end(int signal) {
  if (saved_file >= 0) tcsetattr(saved_file, TCSADRAIN, &saved_settings);
  std::signal(signal, SIG_DFL);
  ::raise(signal);
}

struct EscapedStream {
  int file;
  bool after_lead = false;  // the first byte of U+0080 to U+00BF is held back
};

ssize_t write_escaped(void* cookie, const char* bytes, size_t size) {
  constexpr unsigned char kLead = 0xc2;
  EscapedStream& stream = *static_cast<EscapedStream*>(cookie);
  std::string text;
  for (const char next : std::string_view(bytes, size)) {
    const auto byte = static_cast<unsigned char>(next);
    const bool after_lead = std::exchange(stream.after_lead, byte == kLead);
    const bool is_c0 = byte < 0x20 && byte != '\n' && byte != '\t' && byte != 0;
    if (is_c0 || byte == 0x7f || (after_lead && byte >= 0x80 && byte < 0xa0)) {
      text += fmt::format("\\u{:04x}", unsigned{byte});
      continue;
    }
    if (after_lead) text += static_cast<char>(kLead);
    if (byte != kLead) text += next;
  }
  return write_fully(stream.file, text, "the output") ? static_cast<ssize_t>(size) : 0;
}

FILE* open_escaped(EscapedStream& stream, int buffering) {
  FILE* const file = os::open_custom_stream<write_escaped>(&stream);
  SKEP_ASSERT(file != nullptr, "there is memory for a stream at the start");
  std::setvbuf(file, nullptr, buffering, 0);
  return file;
}

}  // namespace

void escape_standard_streams() {
  static EscapedStream output{STDOUT_FILENO}, errors{STDERR_FILENO};
  stdout = open_escaped(output, is_terminal(STDOUT_FILENO) ? _IOLBF : _IOFBF);
  stderr = open_escaped(errors, _IONBF);
}

bool print_raw(std::string_view bytes, FILE* to) {
  return std::fflush(to) == 0 &&
         write_fully(to == stderr ? STDERR_FILENO : STDOUT_FILENO, bytes, "the output");
}

bool is_terminal(int file) {
  return ::isatty(file) == 1;
}

std::optional<TerminalSize> terminal_size(int file) {
  winsize size{};
  if (::ioctl(file, TIOCGWINSZ, &size) != 0) return std::nullopt;
  return TerminalSize{.rows = size.ws_row, .columns = size.ws_col};
}

Result<RawMode> RawMode::enter(int file) {
  return change(file, [](termios* settings) { cfmakeraw(settings); });
}

Result<RawMode> RawMode::enter_silent(int file) {
  return change(file, [](termios* settings) { settings->c_lflag &= ~tcflag_t{ECHO}; });
}

Result<RawMode> RawMode::change(int file, void (*settings)(termios*)) {
  if (tcgetattr(file, &saved_settings) != 0) {
    return fail_errno("cannot read the terminal's settings");
  }
  saved_file = file;
  for (const int signal : kEndingSignals) std::signal(signal, restore_and_end);
  RawMode mode;
  mode.active_ = true;
  termios wanted = saved_settings;
  settings(&wanted);
  if (tcsetattr(file, TCSADRAIN, &wanted) != 0) {
    return fail_errno("cannot set the terminal's mode");
  }
  return mode;
}

Result<std::string> read_line(int file) {
  std::string line;
  char one = 0;
  while (line.size() < kAnswerBytesMax) {
    const ssize_t got = ::read(file, &one, 1);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) {
      return fail_errno("cannot read a line");
    }
    if (got == 0 || one == '\n') {
      if (line.ends_with('\r')) line.pop_back();
      return model::text_of_file("input", line);
    }
    line += one;
  }
  return fail(ErrorKind::invalid, "the line that was given is too long");
}

Result<std::string> read_hidden_line(int file, const std::string& prompt) {
  SKEP_TRY_ASSIGN(const RawMode silent, RawMode::enter_silent(file));
  std::fputs(prompt.c_str(), stderr);
  Result<std::string> line = read_line(file);
  std::fputs("\n", stderr);
  return line;
}

RawMode::RawMode(RawMode&& other) noexcept : active_(other.active_) {
  other.active_ = false;
}

RawMode::~RawMode() {
  if (!active_) return;
  tcsetattr(saved_file, TCSADRAIN, &saved_settings);
  for (const int signal : kEndingSignals) std::signal(signal, SIG_DFL);
  saved_file = -1;
}

void TerminalRows::draw(const std::string& name, const std::string& text) {
  auto row = std::ranges::find(names_, name);
  if (row == names_.end()) {
    row = names_.insert(row, name);
    std::printf("\n");
  }
  // Move up to the row, clear it, write the text, and move back down.
  const std::string move = "\x1b[" + std::to_string(names_.end() - row);
  print_raw(move + "A\x1b[2K\r\x1b[?7l" + model::printable(text) + "\x1b[?7h" + move + "B\r");
}

void say(const std::string& line, FILE* to) {
  if (to != stdout) std::fflush(stdout);  // both may lead to one log
  std::fprintf(to, "%s\n", model::printable(line).c_str());
  std::fflush(to);
}

bool confirmed(const char* warning) {
  std::printf("WARNING! %s\nAre you sure you want to continue? [y/N] ", warning);
  std::fflush(stdout);
  std::string answer;
  std::getline(std::cin, answer);
  return answer == "y" || answer == "Y" || answer == "yes";
}

}  // namespace skep::cli
