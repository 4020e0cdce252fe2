// The port for Prometheus: plain HTTP without a login, and only the two routes of the metrics.
//
// Anybody may connect, so connections are limited, and a new connection evicts an old one. Runs on
// the loop. ApiServer::stop() closes the connections; stop the loop before the listener is
// destroyed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/server/routing.hpp"
#include "daemon/api/server/server.hpp"
#include "daemon/api/server/tcp_listener.hpp"
#include "daemon/transport/connection_slots.hpp"

namespace skep::api {

class MetricsListener {
 public:
  // Borrows `server`.
  MetricsListener(asio::io_context& loop, ApiServer& server);

  // Does nothing if `address` is empty. Errors: invalid, unavailable (it can't listen).
  Status start(const std::string& address);
  void stop() { port_.close(); }

 private:
  asio::awaitable<void> serve(asio::ip::tcp::socket socket, std::string source);

  ApiServer& server_;
  const Dispatcher routes_{kMetricsRoutes};
  transport::ConnectionSlots slots_;
  size_t serving_ = 0;  // includes evicted connections whose scrape still runs
  TcpListener port_;
};

}  // namespace skep::api
