// What exec and attach share: who may enter a container, and the copying between a hijacked
// connection and a process's streams.
//
// A client's half-close is the end of its input, not of the session. On a terminal, the detach keys
// end the session and leave the process as it is. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <utility>

#include "daemon/api/handler/context.hpp"

namespace skep::api {

// Checks that the user may enter the container. A user inside it has all of the container's access
// to the node, so such access needs the role admin. `what` begins the message: "an exec in".
// Errors: denied.
Status may_enter(const Context& context, const Request& request, const agent::Container& container,
                 std::string_view what);

// The rows and columns that a resize asks for. Errors: invalid.
Result<std::pair<uint16_t, uint16_t>> terminal_size_query(const Request& request);

// Finds the detach keys in a client's input, however that is cut into pieces.
class DetachKeys {
 public:
  DetachKeys() = default;  // finds nothing
  // Parses Docker's notation, such as "ctrl-a,d". Empty text is ctrl-p,ctrl-q. Errors: invalid.
  static Result<DetachKeys> parse(std::string_view text);

  // Returns the bytes to pass to the process. Bytes that may begin the detach keys are kept back
  // until the following input decides.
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

// Copies until the output ends, the client leaves, or it detaches. Returns whether it has detached.
asio::awaitable<bool> relay_streams(agent::ExecStreams& streams, StreamRules rules,
                                    Exchange& exchange);

}  // namespace skep::api
