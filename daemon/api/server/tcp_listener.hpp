// Accepts connections on a TCP port, and starts a coroutine for each.
//
// TLS, HTTP, connection limits and closing the connections are left to the caller. Runs on the
// event loop. To shut down, call close(), stop the loop, and then destroy the listener.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <functional>
#include <string>

#include "core/base/result.hpp"

namespace skep::api {

namespace asio = boost::asio;

// Parses `text`, the value of `key` in skepd.toml. Errors: invalid unless it is IP or IP:PORT.
Result<asio::ip::tcp::endpoint> parse_listen_address(const char* key, const std::string& text,
                                                     uint16_t default_port);

class TcpListener {
 public:
  // Serves one accepted connection. `source` is the client's IP address.
  using Serve = std::function<asio::awaitable<void>(asio::ip::tcp::socket, std::string source)>;

  TcpListener(asio::io_context& loop, Serve serve) : acceptor_(loop), serve_(std::move(serve)) {}

  // Starts listening. Requires: !is_open(). Errors: unavailable, naming the config setting `key`.
  Status open(const char* key, const asio::ip::tcp::endpoint& endpoint);
  // Stops accepting. Idempotent; open() may follow.
  void close();
  bool is_open() const { return acceptor_.is_open(); }

 private:
  asio::awaitable<void> accept();

  asio::ip::tcp::acceptor acceptor_;
  const Serve serve_;
};

}  // namespace skep::api
