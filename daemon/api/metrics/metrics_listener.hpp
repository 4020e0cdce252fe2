// The TCP port for Prometheus. It serves only /metrics and /metrics/cadvisor, over plain HTTP.
//
// There is no login, so the number of connections is limited; at the limit, a new connection evicts
// an old one. Runs on the event loop, which must be stopped before the listener is destroyed.
// ApiServer::stop() closes the connections.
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

  // Starts listening, unless `address` is empty. Errors: invalid, unavailable (it can't listen).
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
