// Code shared by `docker exec` and `docker attach`: the permission check, and the copying of bytes
// between the client's connection and the process's stdin, stdout and stderr.
//
// A client that half-closes its connection ends only its input, and still gets output. On a
// terminal, the detach keys disconnect it and leave the process running. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Checks that the user may act inside the container, as with exec, attach or cp. That needs the
// role admin if the container has access to its node, such as the host network, or is a system
// object. `what` begins the error message: "an exec in". Errors: denied.
Status may_enter(const Context& context, const Request& request, const agent::Container& container,
                 std::string_view what);

// The rows and columns that a resize asks for. Errors: invalid.
Result<std::pair<uint16_t, uint16_t>> terminal_size_query(const Request& request);

// Detects the detach key sequence in a client's input, even if it is split across reads.
class DetachKeys {
 public:
  DetachKeys() = default;  // no key sequence detaches
  // Parses Docker's notation, such as "ctrl-a,d". Empty text is ctrl-p,ctrl-q. Errors: invalid.
  static Result<DetachKeys> parse(std::string_view text);

  // Returns the bytes of `input` to pass to the process. Bytes that could be the start of the
  // detach sequence are held back until further input shows whether they are.
  std::string filter(std::string_view input);
  bool pressed() const { return !keys_.empty() && held_ == keys_; }

 private:
  std::string keys_;
  std::string held_;
};

struct StreamRules {
  bool raw = false;  // without frames
  bool out = true;
  bool err = true;
  bool input = false;        // the client's input is passed on, not discarded
  bool closes_input = true;  // end of input closes stdin, and not the session
  DetachKeys keys{};
};

// Copies bytes both ways between the client and the process's `streams`, until the output ends or
// the client disconnects or detaches. Returns whether it detached.
asio::awaitable<bool> relay_streams(agent::ExecStreams& streams, StreamRules rules,
                                    Exchange& exchange);

}  // namespace skep::api
