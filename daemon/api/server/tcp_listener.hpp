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
#include <optional>
#include <string>

#include "core/base/result.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::api {

namespace asio = boost::asio;

// The value of a setting `listen` that keeps the port closed, whatever the cluster wants.
inline constexpr std::string_view kPortOff = "off";

// Parses `text`, the value of `key` in skepd.toml. Errors: invalid unless it is IP or IP:PORT.
Result<asio::ip::tcp::endpoint> parse_listen_address(const char* key, const std::string& text,
                                                     uint16_t default_port);

// Fails as TcpListener::open() would. Leaves nothing open.
Status can_listen(asio::io_context& loop, const char* key, const asio::ip::tcp::endpoint& endpoint);

class TcpListener {
 public:
  // Serves one accepted connection. `source` is the client's IP address.
  using Serve = std::function<asio::awaitable<void>(asio::ip::tcp::socket, std::string source)>;

  TcpListener(asio::io_context& loop, Serve serve) : acceptor_(loop), serve_(std::move(serve)) {}

  // Starts listening. Requires: !is_open(). Errors: unavailable, naming the config setting `key`.
  Status open(const char* key, const asio::ip::tcp::endpoint& endpoint);
  // Stops accepting. Idempotent; open() may follow.
  void close();
  // Keeps listening at the address that `wanted` returns, and nowhere if that is nullopt. Asks it again
  // after each notification of `changes`. While the port can't be opened, `error` says why, and it is
  // tried again. Runs until the loop stops, so the references must outlive the loop's run.
  using Wanted = std::function<std::optional<asio::ip::tcp::endpoint>()>;
  asio::awaitable<void> follow(const char* key, Wanted wanted, async::Signal& changes,
                               std::string& error);
  bool is_open() const { return acceptor_.is_open(); }

 private:
  asio::awaitable<void> accept();

  asio::ip::tcp::acceptor acceptor_;
  asio::ip::tcp::endpoint endpoint_;  // while it is open
  const Serve serve_;
};

}  // namespace skep::api
