// A two-way stream of bytes to a daemon: a socket, TLS over a socket, or the input and output of
// ssh. It carries HTTP, and after an upgrade the input and output of a container's process.
//
// The end of the input is signalled by closing only the write half, or with TLS by close_notify.
// Output is still read while sending is blocked; otherwise a process that doesn't read its input
// could never write. All calls but queue() block. One thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <poll.h>

#include <chrono>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "cli/client/contexts.hpp"
#include "core/base/result.hpp"
#include "sdk/os/descriptor.hpp"

struct ssl_st;

namespace skep::cli {

using Deadline = std::chrono::steady_clock::time_point;
// The moment when `timeout` from now has passed. Zero means never.
Deadline deadline_after(std::chrono::milliseconds timeout);

// How much is read or queued at once. It is large, so that a backup takes few system calls.
inline constexpr size_t kPieceBytes = 256 * 1024;

class Connection {
 public:
  // `socket` must be connected. If its peer is an ssh process, the callback `ssh_failed` owns that
  // process and returns whether it has failed. The callback is called at EOF, because on the socket
  // a lost ssh connection looks like a normal close.
  explicit Connection(Descriptor socket, std::function<bool()> ssh_failed = nullptr);

  // Performs the TLS handshake with the server `host`. Errors: invalid for bad `settings`; denied
  // if the server's certificate isn't accepted; deadline; unavailable.
  Status start_tls(const TlsSettings& settings, const std::string& host, Deadline deadline);

  // Queues bytes for advance() to send. They are silently dropped if the peer has stopped reading.
  // The caller decides from the peer's response whether that is an error.
  void queue(std::string_view bytes);
  // Whether all that was queued has been sent, and the peer still reads.
  bool wants_more() const { return unsent_.empty() && !send_failed_; }
  // Waits until something was sent or received, or one of `others` has an event. Errors: deadline;
  // unavailable if the connection has broken, with only the reason as the message.
  Status advance(Deadline deadline, std::span<pollfd> others = {});
  // The bytes that have arrived. The caller removes those that it has used.
  std::string& received() { return received_; }
  // Whether the peer has ended its output. received() may still hold the last of it.
  bool has_ended() const { return has_ended_; }

  // Sends all of `bytes`, and receives nothing. Errors: unavailable.
  Status send(std::string_view bytes);

  struct Pump {
    int input_file = -1;  // copied to the daemon; -1: nothing to send
    int alarm_file = -1;  // `on_alarm` is called when it is readable; -1: none
    std::function<void()> on_alarm;
    std::function<void(std::string_view)> on_input;  // sees each piece of input; may be empty
    std::function<Status(std::string_view)> on_output;
    int output_file = -1;  // run() ends when the reader of this pipe has gone; -1: none
  };
  // Copies `pump.input_file` to the daemon, and passes the daemon's output to `pump.on_output`,
  // until the daemon closes the connection.
  Status run(const Pump& pump);

 private:
  void send_some();
  Status receive_some();
  void queue_tls_records();
  void end_input();

  std::function<bool()> ssh_failed_;
  Descriptor socket_;
  std::unique_ptr<ssl_st, void (*)(ssl_st*)> tls_{nullptr, nullptr};
  std::string unsent_;    // encrypted, with TLS
  std::string received_;  // decrypted
  bool send_failed_ = false;
  bool has_ended_ = false;
};

}  // namespace skep::cli
