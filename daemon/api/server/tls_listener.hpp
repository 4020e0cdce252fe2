// Serves the API on a TCP port, only over TLS, to the users created with `skep user add`.
//
// A client's certificate must be signed by the cluster's CA for users, and still be in the list of
// users. The list is checked after catching up with the leader, and then periodically while the
// connection lasts. A manager that can't reach a leader could miss a user's removal, so it serves
// only administrators, who may have to repair the quorum. A node that isn't a manager doesn't know
// the users, and closes each connection at once.
//
// A manager opens the port while the cluster has users, unless its setting `api.listen` decides.
//
// Runs on the event loop. To shut down, call stop(), stop the loop, and then destroy the listener.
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
#include "daemon/base/async/signal.hpp"
#include "daemon/manager/control.hpp"
#include "daemon/transport/address.hpp"
#include "daemon/transport/connection_slots.hpp"
#include "daemon/transport/rate_limit.hpp"

namespace skep::api {

// Where this node listens for users, if the cluster has any. Errors: precondition if the setting
// `api.listen` is "off", invalid if it is malformed.
Result<asio::ip::tcp::endpoint> user_endpoint(const Options& options);
// The addresses at which users reach this node. The server's certificate names them all, and a new
// user's Docker context gets the first. Errors: those of user_endpoint().
Result<std::vector<transport::HostPort>> listener_addresses(const Options& options,
                                                            const manager::Control& control);

class TlsListener {
 public:
  // Borrows `control` and `server`.
  TlsListener(asio::io_context& loop, manager::Control& control, ApiServer& server,
              Options options);

  // Starts listening, now or when the cluster has users. Errors: invalid; unavailable if it can't
  // bind the address in `options.listen`.
  Status start();
  // Stops accepting and closes all connections. Idempotent.
  void stop();

 private:
  struct Client {
    base::MonoTime since;
    std::string certificate_digest;  // empty until the client is identified as a user
    model::UserScope scope{};        // which that user had then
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
  transport::ConnectionSlots strangers_;  // unidentified connections, by address
  transport::ConnectionSlots users_;      // users' connections, by user name
  transport::LimitedLog log_;
  std::map<Stream*, Client> clients_;
  async::Signal client_added_{loop_.get_executor()};
  bool stopped_ = false;
  base::MonoTime caught_up_at_;  // the store has every removal from before this time
  transport::TlsContext context_;
  std::string context_made_for_;  // the root and the host names that context_ was made for
};

}  // namespace skep::api
