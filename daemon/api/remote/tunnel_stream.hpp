// The node's end of a tunnel, as a stream on which the API can serve a connection.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>

#include "daemon/api/http/stream.hpp"
#include "daemon/transport/tunnel.hpp"

namespace skep::api {

class TunnelStream final : public Stream {
 public:
  explicit TunnelStream(transport::OwnedTunnel tunnel) : tunnel_(std::move(tunnel)) {
    tunnel_->widen(transport::Tunnel::kWindowBytes);
  }

  asio::awaitable<size_t> read_some(asio::mutable_buffer into) override {
    const Result<std::optional<std::string>> piece = co_await tunnel_->read(into.size());
    if (!piece || !*piece) co_return 0;
    co_return asio::buffer_copy(into, asio::buffer(**piece));
  }
  asio::awaitable<bool> write(std::string_view bytes) override {
    const Status written = co_await tunnel_->write(bytes);
    co_return written.has_value();
  }
  asio::awaitable<void> wait_until_gone() override { return tunnel_->wait_until_gone(); }
  // Unlike a socket, a tunnel delivers its output even if it is closed with unread input.
  asio::awaitable<void> linger() override {
    tunnel_->end_output();
    co_return;
  }
  void close() override { tunnel_->close(); }
  bool is_open() const override { return !tunnel_->closed(); }

 private:
  const transport::OwnedTunnel tunnel_;
};

}  // namespace skep::api
