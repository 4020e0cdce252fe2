// One end of a tunnel: a two-way byte stream between a manager and a node's Engine API.
//
// A tunnel has no socket. A carrier moves its messages to the other end: between nodes that is the
// RPC, on a connection that carries nothing but tunnels. See docs/decisions/0052.
//
// Each direction has a window. An end sends only what the other has room for, and gets credit back
// as that is read. So a stalled reader holds one window and delays no other tunnel, and the carrier
// can always deliver, including the message that an end has closed. A window is small until its
// reader widens it, because credit can't be taken back and one reader may have a tunnel to every
// node.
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
  // At a round trip of 20 ms, the widest window allows 13 MB/s, and the first one 200 KB/s.
  static constexpr size_t kWindowBytes = 256 * 1024;
  static constexpr size_t kFirstWindowBytes = 4 * 1024;
  static constexpr size_t kPieceBytes = 64 * 1024;  // per message and per read

  // `ticket` names the tunnel in its messages.
  Tunnel(const asio::any_io_executor& loop, std::string ticket)
      : ticket_(std::move(ticket)), changed_(loop), sendable_(loop) {}

  // Lets the other end send `bytes` ahead of read(), or kWindowBytes if that is less. Never
  // narrows.
  void widen(size_t bytes);
  // The next bytes, from one to a quarter of the window, or nullopt after the other end's
  // end_output(). What arrived before a failure is read first. Errors: unavailable.
  asio::awaitable<Result<std::optional<std::string>>> read(size_t bytes_max = kPieceBytes);
  // Waits until all of `bytes` fit into the window. Errors: unavailable.
  asio::awaitable<Status> write(std::string_view bytes);
  // Ends this direction only. No write may follow.
  void end_output();
  // Ends all waits. What was written is still delivered. Idempotent.
  void close();
  bool closed() const { return closed_; }
  // Returns once either end has closed or the carrier is lost.
  asio::awaitable<void> wait_until_gone();

  // For the carrier: the next serialised TunnelMessage, or nullopt if there will be no more.
  asio::awaitable<std::optional<std::string>> next_message();
  // For the carrier. Errors: invalid if the message breaks the rules, which loses the tunnel.
  Status receive(const rpc::TunnelMessage& message);
  // Cuts this end off. Reads and writes fail with the first `why`.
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
  async::Signal changed_;   // wakes the user
  async::Signal sendable_;  // wakes the carrier
};

struct TunnelCloser {
  std::shared_ptr<Tunnel> shared;  // with the carrier
  void operator()(Tunnel* tunnel) const { tunnel->close(); }
};
// The user's handle. Destroying it closes the tunnel.
using OwnedTunnel = std::unique_ptr<Tunnel, TunnelCloser>;

inline OwnedTunnel own_tunnel(const std::shared_ptr<Tunnel>& tunnel) {
  return OwnedTunnel(tunnel.get(), TunnelCloser{tunnel});
}

// Takes the node's end of a new tunnel, and serves the Engine API on it for this principal.
using TunnelHandler = std::function<void(OwnedTunnel, model::Principal)>;

// Both ends of a tunnel within this process.
std::pair<OwnedTunnel, OwnedTunnel> local_tunnel(const asio::any_io_executor& loop);

}  // namespace skep::transport
