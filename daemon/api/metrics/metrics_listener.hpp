// The TCP port for Prometheus. It serves only /metrics and /metrics/cadvisor, over plain HTTP.
//
// A request needs the cluster's token (core/rules/metrics_token.hpp), unless the port is on loopback. Anybody
// can connect, so the number of connections is limited; at the limit, a new one evicts an old one. Runs on the event loop, which must be stopped before the listener is destroyed.
// ApiServer::stop() closes the connections.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/server/routing.hpp"
#include "daemon/api/server/server.hpp"
#include "daemon/api/server/tcp_listener.hpp"
#include "daemon/transport/connection_slots.hpp"

namespace skep::api {

class MetricsListener final : private Router {
 public:
  // Borrows `control` and `server`.
  MetricsListener(asio::io_context& loop, manager::Control& control, ApiServer& server);

  // Listens at `address`, the node's setting. If that is empty, listens on the cluster's port while it
  // has one. Errors: invalid, unavailable (it can't listen at `address`).
  Status start(const std::string& address);
  void stop() {
    stopped_ = true;
    port_.close();
  }

 private:
  Result<const Route*> admit(Request& request, std::string_view target) const override;
  asio::awaitable<void> serve(asio::ip::tcp::socket socket, std::string source);

  asio::io_context& loop_;
  manager::Control& control_;
  ApiServer& server_;
  bool stopped_ = false;
  bool is_on_loopback_ = false;
  const Dispatcher routes_{kMetricsRoutes};
  transport::ConnectionSlots slots_;
  std::set<Stream*> serving_;  // includes evicted connections whose scrape still runs
  TcpListener port_;
};

}  // namespace skep::api
