// A TLS connection between nodes, used by both the RPC client and the server. It sends and receives
// frames and records why it closed.
//
// Writes are queued and performed one at a time, and each received frame goes to `on_frame`. The
// queue is bounded, so a peer that doesn't read can't fill our memory: at the limit `send` closes
// the connection, while `send_wait` waits for space. A write that makes no progress for kStall also
// closes it. So does invalid input, after a Goodbye frame has told the peer why. `on_closed` is
// called once, asynchronously, and nothing is delivered after it.
//
// With `back_pressure`, no frame is read or delivered while output is queued, so a peer that
// doesn't read its answers can't ask for more. Only one end may use it, or both could wait forever.
//
// Everything runs on the loop. Pending operations hold a shared_ptr to the connection, so it must
// be closed explicitly. The callbacks usually capture the object that owns the connection. So the
// pending read stores them, not the connection, and no reference cycle remains if the loop stops.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/base/result.hpp"
#include "daemon/transport/frame_reader.hpp"
#include "daemon/transport/tls_socket.hpp"

namespace skep::transport {

class HandshakeQueue;

class Connection : public std::enable_shared_from_this<Connection> {
 public:
  static constexpr size_t kQueueBytesMax = 16 * 1024 * 1024;
  static constexpr size_t kSendWaitBytes = 1024 * 1024;  // send_wait waits until less is queued
  static constexpr std::chrono::seconds kStall{20};
  static constexpr std::chrono::seconds kLinger{1};  // for the Goodbye to be read

  using OnFrame = std::function<void(const rpc::Frame&)>;
  using OnClosed = std::function<void(const Error&)>;

  struct Limits {
    uint32_t frame_bytes_max = kFrameBytesMax;  // of incoming frames
    size_t queue_bytes_max = kQueueBytesMax;
    bool back_pressure = false;
    std::weak_ptr<HandshakeQueue> turns{};  // if set, it decides when each read runs
  };

  // Requires a completed handshake.
  Connection(std::unique_ptr<TlsSocket> socket, Limits limits);

  void start(OnFrame on_frame, OnClosed on_closed);
  void send(const rpc::Frame& frame);
  // Waits until at most `bytes_max` are queued. Errors: the reason why the connection has closed.
  asio::awaitable<Status> wait_for_room(size_t bytes_max = kSendWaitBytes);
  asio::awaitable<Status> send_wait(rpc::Frame frame);
  // Closes the connection for a local reason. Idempotent.
  void close(const Error& reason);
  // Like close(), but first sends the reason to the peer.
  void close_with_goodbye(const Error& reason);
  // Like close(), but the socket is always closed on return, even if an earlier
  // close_with_goodbye() is still sending its reason to the peer.
  void abort(const Error& reason);
  bool closed() const { return reason_.has_value(); }
  const Error& reason() const { return *reason_; }  // Requires: closed()

 private:
  struct Listener {
    OnFrame on_frame;
    OnClosed on_closed;
  };

  void read(std::shared_ptr<Listener> listener);
  void take(std::shared_ptr<Listener> listener, boost::system::error_code code);
  void resume(std::shared_ptr<Listener> listener);
  bool paused() const { return limits_.back_pressure && queued_bytes_ > 0; }
  void deliver(const Listener& listener);
  void schedule_write();
  void write();
  void wrote(const boost::system::error_code& code);
  void end(const Error& reason);
  void shut();
  void drain();

  std::unique_ptr<TlsSocket> socket_;
  Limits limits_;
  FrameReader reader_;
  std::deque<std::string> queue_;
  size_t queued_bytes_ = 0;
  std::string writing_;  // empty: no write in flight
  uint64_t writes_ = 0;
  bool write_scheduled_ = false;
  asio::steady_timer stall_;
  asio::steady_timer drained_;  // wakes its waiters after each write, and on close
  asio::steady_timer linger_;
  std::weak_ptr<Listener> listener_;  // alive until `on_closed` is posted
  std::optional<Error> reason_;
  bool saying_goodbye_ = false;
};

}  // namespace skep::transport
