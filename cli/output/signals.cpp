// The handler and its pipe. The pipe is never closed, because a handler may still be running on another thread.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/signals.hpp"

#include <tuple>

#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::cli {
namespace {

volatile sig_atomic_t signals_reader = -1, signals_writer = -1;

void record_signal(int number) {
  const int interrupted_error = errno;
  const auto byte = static_cast<char>(number);
  std::ignore = ::write(signals_writer, &byte, 1);  // a full pipe has enough signals
  errno = interrupted_error;
}

}  // namespace

Result<CaughtSignals> CaughtSignals::start(const std::vector<int>& numbers) {
  if (signals_reader < 0) {
    SKEP_TRY_ASSIGN(os::Pipe pipe, os::make_pipe());
    for (const int end : {pipe.reader.get(), pipe.writer.get()}) ::fcntl(end, F_SETFL, O_NONBLOCK);
    signals_reader = pipe.reader.release();
    signals_writer = pipe.writer.release();
  }
  struct sigaction action {};
  action.sa_handler = record_signal;
  action.sa_flags = SA_RESTART;
  CaughtSignals caught;
  for (const int number : numbers) ::sigaction(number, &action, &caught.earlier_[number]);
  return caught;
}

int CaughtSignals::file() const {
  return signals_reader;
}

std::optional<int> CaughtSignals::next() {
  char byte = 0;
  return ::read(signals_reader, &byte, 1) == 1 ? std::optional<int>(byte) : std::nullopt;
}

void CaughtSignals::stop() {
  if (earlier_.empty()) return;
  for (const auto& [number, action] : earlier_) ::sigaction(number, &action, nullptr);
  earlier_.clear();
  std::vector<int> waiting;  // an outer object would catch them again while we read
  while (const std::optional<int> number = next()) waiting.push_back(*number);
  for (const int number : waiting) ::raise(number);
}

}  // namespace skep::cli
