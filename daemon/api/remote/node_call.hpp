// A request of a manager's routine that may take any time, and may carry a stream between two nodes.
//
// The node hijacks the connection, and answers in frames like a container's output (http.hpp): stream 1 has
// the bytes that it sends, stream 0 a decimal number for its progress, and one frame of stream 2 its
// outcome. A stream travels through the manager, so the nodes need no port and no trust of each other.
// What they answer is hostile input, and is bounded. Destroying a call ends it on the node. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/remote/node_client.hpp"

namespace skep::api {

class NodeCall {
 public:
  // Errors: those of ask_node() and NodeReply::check().
  asio::awaitable<Status> open(Context& context, model::NodeId node, std::string path,
                               std::string body);
  // Returns the node's outcome. There is no timeout. Errors, which don't name the node: unavailable if
  // the connection is lost; invalid for a malformed answer.
  asio::awaitable<Result<std::string>> finish();

  struct Relay {
    // Gets the sender's outcome, and says whether it is a success.
    std::function<bool(const Result<std::string>&)> has_sent;
    std::function<void()> on_piece;
  };
  // Passes this node's stream on as the input of `receiver`. Returns the receiver's outcome, or nullopt if
  // the sender has failed first.
  asio::awaitable<std::optional<Result<std::string>>> relay_to(NodeCall& receiver,
                                                               const Relay& relay);

  std::function<void(uint64_t)> on_progress;  // may be null

 private:
  struct Frame {
    bool is_outcome = false;
    std::string payload;
  };
  asio::awaitable<Result<Frame>> next_frame();
  asio::awaitable<void> pump(NodeCall& receiver, const Relay& relay);

  std::unique_ptr<NodeReply> reply_;
  std::string input_;
};

// The node's side, on a hijacked connection. The first returns false if the manager has left.
asio::awaitable<bool> send_progress(Exchange& exchange, uint64_t amount);
asio::awaitable<void> send_outcome(Exchange& exchange, std::string outcome);

}  // namespace skep::api
