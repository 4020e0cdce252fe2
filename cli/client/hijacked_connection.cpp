// Copies a process's input and output over an upgraded HTTP connection to the daemon, using poll().
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/hijacked_connection.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "sdk/os/files.hpp"

namespace skep::cli {
namespace {

constexpr size_t kCopyBytes = 32 * 1024;

tl::unexpected<Error> broken_connection(int number) {
  return fail(ErrorKind::unavailable,
              std::string("the connection to the skep daemon broke: ") + std::strerror(number));
}

}  // namespace

Status HijackedConnection::send(std::string_view bytes) const {
  while (!bytes.empty()) {
    const ssize_t sent = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno == EINTR) continue;
    if (sent < 0) return broken_connection(errno);
    bytes.remove_prefix(static_cast<size_t>(sent));
  }
  return {};
}

Result<std::string> HijackedConnection::receive(size_t size) const {
  const os::Result<std::string> bytes = os::read_up_to(socket_.get(), size, "the connection");
  if (!bytes) return broken_connection(bytes.error().number);
  return *bytes;
}

void HijackedConnection::take_input(int file) {
  std::array<char, kCopyBytes> buffer;
  const ssize_t got = ::read(file, buffer.data(), buffer.size());
  if (got < 0 && (errno == EINTR || errno == EAGAIN)) return;
  input_ended_ = got <= 0;
  if (got > 0) unsent_.assign(buffer.data(), static_cast<size_t>(got));
}

void HijackedConnection::send_input() {
  const ssize_t sent =
      ::send(socket_.get(), unsent_.data(), unsent_.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
  if (sent < 0 && (errno == EINTR || errno == EAGAIN)) return;
  // A failed send only ends the input. It is not an error, because the remote process may exit
  // while the user is typing. Reading the output decides whether run() succeeds.
  input_ended_ = input_ended_ || sent < 0;
  unsent_.erase(0, sent < 0 ? unsent_.size() : static_cast<size_t>(sent));
}

Status HijackedConnection::run(const Pump& pump) {
  input_ended_ = pump.input_file < 0;
  for (bool told_end = false;;) {
    if (input_ended_ && unsent_.empty() && !told_end) {
      ::shutdown(socket_.get(), SHUT_WR);
      told_end = true;
    }
    const bool sending = !unsent_.empty();
    const auto wanted = static_cast<short>(sending ? POLLIN | POLLOUT : POLLIN);
    std::array<pollfd, 4> files = {{{socket_.get(), wanted, 0},
                                    {sending || input_ended_ ? -1 : pump.input_file, POLLIN, 0},
                                    {pump.alarm_file, POLLIN, 0},
                                    {pump.output_file, 0, 0}}};
    if (::poll(files.data(), files.size(), -1) < 0) {
      if (errno == EINTR) continue;
      return broken_connection(errno);
    }
    if (files[3].revents != 0) return {};
    if (files[2].revents != 0) pump.on_alarm();
    if (files[1].revents != 0) take_input(pump.input_file);
    if (files[1].revents != 0 && pump.on_input) pump.on_input(unsent_);
    if ((files[0].revents & POLLOUT) != 0) send_input();
    if ((files[0].revents & ~POLLOUT) == 0) continue;
    char output[kCopyBytes];
    const ssize_t got = TEMP_FAILURE_RETRY(::recv(socket_.get(), output, sizeof output, 0));
    if (got <= 0) return got == 0 ? Status() : broken_connection(errno);
    SKEP_TRY(pump.on_output({output, static_cast<size_t>(got)}));
  }
}

}  // namespace skep::cli
