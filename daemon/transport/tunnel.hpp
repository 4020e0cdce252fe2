// One end of an API tunnel: a two-way byte stream between a manager and a node's Docker Engine API.
//
// A tunnel has no socket. Other code, the carrier, moves its messages to the other end: between
// nodes it uses RPCs, on a connection reserved for tunnels. See
// docs/internals/access.md#api-tunnels.
//
// Each direction has a flow-control window. A sender may fill it, and gets credit back as the data
// is read. So a stalled reader buffers one window at most and delays no other tunnel, and every
// message can be delivered at once, including a close. A window starts small until its reader
// widens it, because credit can't be taken back and one reader may have a tunnel to every node.
//
// Runs on the loop. One read and one write may be in progress at a time. Both can be cancelled.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "core/base/result.hpp"
#include "core/model/principal.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::rpc {
class TunnelMessage;
}

namespace skep::transport {

namespace asio = boost::asio;

class Tunnel {
 public:
  // The largest and the initial flow-control window. At a round trip of 20 ms, they allow 13 MB/s
  // and 200 KB/s respectively.
  static constexpr size_t kWindowBytes = 256 * 1024;
  static constexpr size_t kFirstWindowBytes = 4 * 1024;
  static constexpr size_t kPieceBytes = 64 * 1024;  // per message and per read

  // `ticket` names the tunnel in its messages.
  Tunnel(const asio::any_io_executor& loop, std::string ticket)
      : ticket_(std::move(ticket)), changed_(loop), sendable_(loop) {}

  // Grows the receive window to `bytes`, at most kWindowBytes, so that the other end may send that
  // much ahead of read(). Never shrinks it.
  void widen(size_t bytes);
  // Waits for data, and returns at most `bytes_max` bytes, and at most a quarter of the receive
  // window. Never returns an empty string. Returns nullopt at the end of the data, after the other
  // end's end_output(). Data that arrived before a failure is returned first. Errors: unavailable.
  asio::awaitable<Result<std::optional<std::string>>> read(size_t bytes_max = kPieceBytes);
  // Queues all of `bytes`, waiting for flow-control credit as needed. Errors: unavailable.
  asio::awaitable<Status> write(std::string_view bytes);
  // Tells the peer that no more data follows. Reading still works, but write() must not be called.
  void end_output();
  // Closes this end and wakes all waiters. Data already written is still delivered. Idempotent.
  void close();
  bool closed() const { return closed_; }
  // Returns once either end has closed or the connection between them is lost.
  asio::awaitable<void> wait_until_gone();

  // The next serialised TunnelMessage to carry to the other end; nullopt if there will be no more.
  asio::awaitable<std::optional<std::string>> next_message();
  // Handles a message from the other end. A protocol violation returns invalid and ends the tunnel.
  Status receive(const rpc::TunnelMessage& message);
  // Marks the tunnel as broken, so that reads and writes fail with the message `why`. If lose() is
  // called more than once, the first message is kept.
  void lose(std::string why);

 private:
  Error failure() const;

  const std::string ticket_;
  std::deque<std::string> inbox_;
  std::deque<std::string> outbox_;
  size_t window_ = kFirstWindowBytes;  // for the input
  size_t may_send_ = kFirstWindowBytes;
  size_t may_receive_ = kFirstWindowBytes;
  size_t credit_owed_ = 0;  // room in the window that isn't reported yet
  bool input_ended_ = false;
  bool output_ended_ = false;
  bool end_sent_ = false;
  bool closed_ = false;
  bool close_sent_ = false;
  std::optional<std::string> lost_;
  async::Signal changed_;   // wakes the tunnel's reader and writer
  async::Signal sendable_;  // wakes the coroutine that sends the tunnel's messages
};

struct TunnelCloser {
  std::shared_ptr<Tunnel> shared;  // with the carrier
  void operator()(Tunnel* tunnel) const { tunnel->close(); }
};
// The handle for the code that reads and writes the tunnel. Destroying it closes the tunnel.
using OwnedTunnel = std::unique_ptr<Tunnel, TunnelCloser>;

inline OwnedTunnel own_tunnel(const std::shared_ptr<Tunnel>& tunnel) {
  return OwnedTunnel(tunnel.get(), TunnelCloser{tunnel});
}

// Called on a node when a manager opens a tunnel to it. The handler takes over the node's end of
// the tunnel, and serves the Docker Engine API on it. The Principal is the user for whom the
// requests are made.
using TunnelHandler = std::function<void(OwnedTunnel, model::Principal)>;

// Both ends of a tunnel within this process.
std::pair<OwnedTunnel, OwnedTunnel> local_tunnel(const asio::any_io_executor& loop);

}  // namespace skep::transport
