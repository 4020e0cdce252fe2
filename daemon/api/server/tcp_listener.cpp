// Accepts TCP connections for the API, and sets their socket options.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/server/tcp_listener.hpp"

#include <fmt/format.h>
#include <netinet/tcp.h>

#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "daemon/base/async/sleep.hpp"
#include "daemon/base/async/spawn.hpp"
#include "daemon/base/log.hpp"
#include "daemon/transport/address.hpp"

namespace skep::api {
namespace {

using boost::system::error_code;

// Turns on TCP keep-alive, which detects a vanished client after a minute. watch_for_loss() isn't
// used, because it would also drop a client that just stops reading, as `docker logs | less` does.
bool keep_alive(asio::ip::tcp::socket& socket) {
  const auto set = [&](int level, int name, int value) {
    return ::setsockopt(socket.native_handle(), level, name, &value, sizeof value) == 0;
  };
  return set(IPPROTO_TCP, TCP_NODELAY, 1) && set(SOL_SOCKET, SO_KEEPALIVE, 1) &&
         set(IPPROTO_TCP, TCP_KEEPIDLE, 30) && set(IPPROTO_TCP, TCP_KEEPINTVL, 10) &&
         set(IPPROTO_TCP, TCP_KEEPCNT, 3);
}

Status listen_at(asio::ip::tcp::acceptor& acceptor, const char* key,
                 const asio::ip::tcp::endpoint& endpoint) {
  error_code error, ignored;
  acceptor.open(endpoint.protocol(), error);
  if (!error) acceptor.set_option(asio::socket_base::reuse_address(true), error);
  if (!error) acceptor.bind(endpoint, error);
  if (!error) acceptor.listen(asio::socket_base::max_listen_connections, error);
  if (!error) return {};
  acceptor.close(ignored);
  const transport::HostPort address{endpoint.address().to_string(), endpoint.port()};
  return fail(ErrorKind::unavailable,
              fmt::format("{}: can't listen on {}: {}", key, address.str(), error.message()));
}

}  // namespace

Result<asio::ip::tcp::endpoint> parse_listen_address(const char* key, const std::string& text,
                                                     uint16_t default_port) {
  const Result<transport::HostPort> parts = transport::parse_host_port(text, default_port);
  error_code error;
  const asio::ip::address address = asio::ip::make_address(parts ? parts->host : "", error);
  if (parts && !error && parts->port != 0) return asio::ip::tcp::endpoint(address, parts->port);
  return fail(ErrorKind::invalid, fmt::format("{}: '{}' is not an address such as 0.0.0.0:{}", key,
                                              text, default_port));
}

Status can_listen(asio::io_context& loop, const char* key,
                  const asio::ip::tcp::endpoint& endpoint) {
  asio::ip::tcp::acceptor trial(loop);
  return listen_at(trial, key, endpoint);
}

Status TcpListener::open(const char* key, const asio::ip::tcp::endpoint& endpoint) {
  SKEP_TRY(listen_at(acceptor_, key, endpoint));
  endpoint_ = endpoint;
  async::spawn(acceptor_.get_executor(), accept());
  return {};
}

asio::awaitable<void> TcpListener::follow(const char* key, Wanted wanted, async::Signal& changes,
                                          std::string& error) {
  constexpr std::chrono::seconds kRetryPeriod{5};  // also finds that the node has left its cluster
  while (true) {
    const std::optional<asio::ip::tcp::endpoint> endpoint = wanted();
    if (endpoint != endpoint_) close();
    const Status opened = endpoint && !is_open() ? open(key, *endpoint) : Status();
    const std::string last = std::exchange(error, opened ? "" : opened.error().message);
    if (!opened && error != last) base::log_warning("api", error);
    co_await (endpoint ? changes.changed_within(kRetryPeriod) : changes.changed());
  }
}

void TcpListener::close() {
  error_code ignored;  // nothing is left to do if closing fails
  acceptor_.close(ignored);
}

asio::awaitable<void> TcpListener::accept() {
  while (is_open()) {
    asio::ip::tcp::socket socket(acceptor_.get_executor());
    asio::ip::tcp::endpoint peer;
    error_code error;
    co_await acceptor_.async_accept(socket, peer, asio::redirect_error(asio::use_awaitable, error));
    if (error == asio::error::operation_aborted || !is_open()) co_return;
    // The usual cause of an error is a lack of descriptors. Without the pause this loop would spin.
    if (error) co_await async::sleep_for(std::chrono::milliseconds(100));
    if (!error && keep_alive(socket)) {
      async::spawn(acceptor_.get_executor(), serve_(std::move(socket), peer.address().to_string()));
    }
  }
}

}  // namespace skep::api
