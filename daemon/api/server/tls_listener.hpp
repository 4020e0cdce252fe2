// The API on a TCP port, for the users of `skep user add`. There is no way in without TLS.
//
// A client is served if the users' root signed its certificate, and the cluster still lists that
// very certificate. The list is checked after catching up with the leader, and again and again
// while the connection lasts. A manager that is cut off would miss a removal, so it serves only
// administrators, who may have to repair the quorum.
// Only managers know the users: any other node closes each connection at once.
//
// Runs on the loop. After stop(), stop the loop before the listener is destroyed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <map>
#include <string>
#include <vector>

#include "daemon/api/handler/options.hpp"
#include "daemon/api/http/stream.hpp"
#include "daemon/api/server/server.hpp"
#include "daemon/api/server/tcp_listener.hpp"
#include "daemon/manager/control.hpp"
#include "daemon/transport/address.hpp"
#include "daemon/transport/connection_slots.hpp"
#include "daemon/transport/rate_limit.hpp"

namespace skep::api {

// The addresses at which users reach this node. The listener's certificate names them all, and a
// new user's context gets the first. Errors: precondition without `api.listen`, invalid if that is
// no address.
Result<std::vector<transport::HostPort>> listener_addresses(const Options& options,
                                                            const manager::Control& control);

class TlsListener {
 public:
  // Borrows `control` and `server`.
  TlsListener(asio::io_context& loop, manager::Control& control, ApiServer& server,
              Options options);

  // Does nothing if `options.listen` is empty. Errors: invalid, unavailable (it can't listen).
  Status start();
  // Stops accepting and closes all connections. Idempotent.
  void stop();

 private:
  struct Client {
    base::MonoTime since;
    std::string certificate_digest;  // empty until the client is identified as a user
  };

  asio::awaitable<void> serve(asio::ip::tcp::socket socket, std::string source);
  asio::awaitable<Result<model::User>> identify(transport::TlsStream& tls);
  asio::awaitable<Status> catch_up();
  asio::awaitable<void> keep_up();
  asio::awaitable<void> close_unwanted();
  store::Row<model::Cluster> cluster() const;
  Result<transport::TlsContext> tls_context();

  asio::io_context& loop_;
  manager::Control& control_;
  ApiServer& server_;
  const Options options_;
  TcpListener acceptor_;
  transport::ConnectionSlots strangers_;  // by address
  transport::ConnectionSlots users_;      // by name
  transport::LimitedLog log_;
  std::map<Stream*, Client> clients_;
  base::MonoTime caught_up_at_;  // the store has every removal from before this time
  transport::TlsContext context_;
  std::string context_made_for_;  // the root and the host names that context_ was made for
};

}  // namespace skep::api
