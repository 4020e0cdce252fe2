// The server of the web UI ("the page"). Its TCP port serves the static files to anybody, and the
// whole API to logged-in browsers.
//
// Any web site can make a browser send requests here. So the Host header must be one of our names
// (against DNS rebinding), cross-origin requests are refused, and the login token travels in a
// header, never in a cookie. The port in Host isn't checked, because an ssh tunnel changes it.
//
// Browser tabs share connections, so each request is authenticated separately. When a login ends,
// the connections whose latest request used it are closed, which also ends its streamed responses.
//
// The port is open while DATA_DIR/page-logins.json exists (docs/internals/access.md#users). Runs on
// the event loop. To shut down, call stop(), stop the loop, and then destroy the Page.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <list>
#include <optional>
#include <string>

#include "daemon/api/http/stream.hpp"
#include "daemon/api/page/logins.hpp"
#include "daemon/api/server/routing.hpp"
#include "daemon/api/server/tcp_listener.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/config.hpp"
#include "daemon/transport/connection_slots.hpp"

namespace skep::api {

class ApiServer;

inline constexpr char kPageSocketPath[] = "/skep/v1/ui/socket";
inline constexpr char kPageLogoutPath[] = "/skep/v1/ui/logout";

// The routes that need no login token. They are served only on the web UI's port.
extern const Routes kOpenPageRoutes;

class Page {
 public:
  // Borrows all arguments. `api` has the routes that a logged-in browser may call.
  Page(asio::io_context& loop, manager::Control& control, const Options& options,
       const Router& api);

  // Applies `settings`, and turns the web UI on if it was on before skepd restarted. A failure to
  // turn it on is only logged. Borrows `server`. Errors: invalid, for wrong settings.
  asio::awaitable<Status> start(ApiServer& server, base::UiSection settings);
  // Closes the port and all connections, and keeps the logins. Idempotent.
  void stop();

  bool is_on() const { return listener_.is_open(); }
  // Opens the web UI's port if it is closed, and reloads the TLS certificate. Call start() first.
  asio::awaitable<Status> turn_on();
  // Closes the port, and ends all logins.
  asio::awaitable<Status> turn_off();
  // The web UI's base URL, such as "http://127.0.0.1:7537".
  std::string url() const;

  // Opens a connection to the web UI as if a browser at `source` had come to its port, and returns
  // the browser's end. Errors: precondition if the port is closed or has TLS; exhausted.
  Result<std::unique_ptr<Stream>> connect(std::string source);

  // Call commit() after adding or ending a login.
  Logins& logins() { return logins_; }
  // Puts changes to the web page's logins into effect: closes the connections of ended logins, and
  // saves the valid logins to a file. If saving fails, the file is removed instead, so the valid
  // logins last only until skepd restarts. Fails if an ended login may still be on disk.
  asio::awaitable<Status> commit();

  // Catches up with the leader, so that this manager knows of every removed user.
  asio::awaitable<Status> confirm_users();
  // Checks that `login` is still valid. Errors: unauthenticated if its user was removed, or this
  // node has left its cluster; unavailable if this node can't tell, as on a worker.
  Status check_login(const Login& login) const;
  // The present scope of the login's user; null if that has none. A user who is gone has an empty one.
  std::shared_ptr<const model::UserScope> scope_of(const Login& login) const;
  // Finds the API route for `request`, and checks that the user of `login` may call it.
  Result<const Route*> admit_as(const Login& login, Request& request,
                                std::string_view target) const;

 private:
  class Gate;
  struct Client {
    Stream& stream;
    std::string source;
    std::string login;  // the login's id; empty if the client isn't logged in
    base::MonoTime since;
    std::optional<transport::ConnectionSlots::Id> slot;
    model::UserScope scope{};  // of its last request
  };

  asio::awaitable<Status> restore();
  asio::awaitable<void> serve(asio::ip::tcp::socket socket, std::string source);
  // Serves one browser connection. `tls` is the TLS stream underlying `stream`, or null without
  // TLS.
  asio::awaitable<void> serve_stream(std::unique_ptr<Stream> stream, transport::TlsStream* tls,
                                     std::string source);
  Result<const Route*> admit(Client& client, Request& request, std::string_view target);
  Status check_site(const Request& request) const;
  // Counts `client` as a connection of `login`, or as anonymous if `login` is null. Closes the
  // connection if that exceeds a limit.
  Status assign(Client& client, const Login* login);
  void release(Client& client);
  void close_unwanted();
  asio::awaitable<void> keep_closing();
  asio::awaitable<void> keep_confirming();
  std::string scheme() const { return settings_.certificate.empty() ? "http://" : "https://"; }

  asio::io_context& loop_;
  manager::Control& control_;
  const Options& options_;
  const Router& api_;
  const Dispatcher open_routes_;
  const std::string file_;
  ApiServer* server_ = nullptr;  // from start() until stop()
  base::UiSection settings_;
  asio::ip::tcp::endpoint endpoint_;
  std::vector<std::string> hosts_;  // the accepted host names; links use the first
  transport::TlsContext tls_;       // null: plain HTTP
  TcpListener listener_;
  Logins logins_;
  std::list<Client> clients_;
  async::Signal client_added_{loop_.get_executor()};
  transport::ConnectionSlots strangers_;  // connections without a login, by address
  transport::ConnectionSlots known_;      // logged-in connections, by the login's name
  base::MonoTime users_trusted_until_;
  bool timers_run_ = false;
  async::BlockingWork disk_;  // one thread, so the last save wins
};

}  // namespace skep::api
