// A connection to the daemon that has switched from HTTP to a raw two-way stream ("hijacked", in
// Docker's terms). It carries the input and output of a container's process, as in `skep exec`.
//
// EngineClient::connect() creates it. run() copies bytes both ways until the daemon closes. End of
// input is signalled by closing only the write half. Output is still read while sending is blocked;
// otherwise a process that doesn't read its input could never write.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::cli {

class HijackedConnection {
 public:
  // `socket` is connected and blocking.
  explicit HijackedConnection(Descriptor socket) : socket_(std::move(socket)) {}

  struct Pump {
    int input_file = -1;  // copied to the daemon; -1: nothing to send
    int alarm_file = -1;  // `on_alarm` is called when it is readable; -1: none
    std::function<void()> on_alarm;
    std::function<void(std::string_view)> on_input;  // sees each piece of input; may be empty
    std::function<Status(std::string_view)> on_output;
    int output_file = -1;  // run() ends when the reader of this pipe has gone; -1: none
  };
  // Sends `pump`'s input and delivers the output, until the daemon closes the connection. Blocks.
  Status run(const Pump& pump);
  // Sends all of `bytes`, for callers that don't use run(). Blocks. Errors: unavailable if the
  // connection has broken.
  Status send(std::string_view bytes) const;
  // Reads `size` bytes, or fewer if the daemon closes the connection. Blocks. Errors: as for
  // send().
  Result<std::string> receive(size_t size) const;

 private:
  void take_input(int file);
  void send_input();

  Descriptor socket_;
  std::string unsent_;  // input that the daemon has not taken yet
  bool input_ended_ = false;
};

}  // namespace skep::cli
