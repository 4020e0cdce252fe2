// An HTTP request whose connection then carries a program's input and output (exec).
//
// libcurl cannot hand over a bidirectional connection, so this uses a plain socket. It sends the
// POST with an upgrade, reads the response headers, then copies bytes both ways until the daemon
// closes. End of input is signalled by closing only the write half. Input waits for the daemon to
// accept it, but output never waits for input; otherwise a program that doesn't read could never
// write. Supports Unix sockets, and tcp:// without TLS.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "core/model/result.hpp"

namespace skep::cli {

class HijackedConnection {
 public:
  // Sends the request and reads the response headers. An error response becomes an Error.
  static Result<HijackedConnection> open(const std::string& address, std::string_view path,
                                         std::string_view json_body);
  // Only connects: all of HTTP is left to the input and the output.
  static Result<HijackedConnection> dial(const std::string& address);
  HijackedConnection(HijackedConnection&& other) noexcept;
  HijackedConnection(const HijackedConnection&) = delete;
  HijackedConnection& operator=(const HijackedConnection&) = delete;
  ~HijackedConnection();

  struct Pump {
    int input_file = -1;  // copied to the daemon; -1: nothing to send
    int alarm_file = -1;  // `on_alarm` is called when it is readable; -1: none
    std::function<void()> on_alarm;
    std::function<void(std::string_view)> on_input;  // sees each piece of input; may be empty
    std::function<Status(std::string_view)> on_output;
    int output_file = -1;  // run() ends when the reader of this pipe has gone; -1: none
  };
  // Copies until the daemon closes the connection. Blocks.
  Status run(const Pump& pump);
  // Sends all of `bytes`, instead of run(). Blocks. Errors: unavailable if the connection has broken.
  Status send(std::string_view bytes) const;

 private:
  explicit HijackedConnection(int socket) : socket_(socket) {}
  void take_input(int file);
  void send_input();

  int socket_ = -1;
  std::string early_;   // output read with the headers
  std::string unsent_;  // input that the daemon has not taken yet
  bool input_ended_ = false;
};

}  // namespace skep::cli
