// The HTTP server for this node's Docker Engine API. It accepts connections on Unix sockets, and
// also serves those that other listeners hand to it. The handlers are in engine/, logs/ and skep/.
//
// Each connection is a coroutine on the event loop, and never blocks it. The objects that the
// constructor borrows must outlive the server, and are called only on the loop.
//
// Lifecycle: construct, serve(), run the loop. stop() stops accepting and closes all connections.
// The loop must then run until idle before the server is destroyed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <memory>

#include "core/base/result.hpp"
#include "core/model/principal.hpp"
#include "daemon/agent/node_resources.hpp"
#include "daemon/api/handler/options.hpp"
#include "daemon/manager/control.hpp"

namespace skep::base {
struct UiSection;
}
namespace skep::drivers {
class DriverSet;
}

namespace skep::api {

namespace asio = boost::asio;
class Router;
class Stream;

class ApiServer {
 public:
  ApiServer(asio::io_context& loop, manager::Control& control, agent::NodeResources node,
            drivers::DriverSet& drivers, Options options);
  ~ApiServer();
  ApiServer(const ApiServer&) = delete;
  ApiServer& operator=(const ApiServer&) = delete;

  // Starts accepting on a listening Unix socket (socket/api_socket.hpp), which stays the caller's.
  // Every client of that socket has `role`.
  Status serve(int listener, model::Role role);
  // Serves one stream until it ends or stop() is called. The caller has authenticated `principal`,
  // and limits the number of such streams.
  asio::awaitable<void> serve(std::unique_ptr<Stream> stream, model::Principal principal);
  // Like the overload above, with the routes of `router`, which must live until this returns.
  asio::awaitable<void> serve(std::unique_ptr<Stream> stream, model::Principal principal,
                              const Router& router);
  // Where a listener says why its port isn't open, for `skep status`. Lives as long as the server.
  std::string& port_error(const std::string& setting);
  // Starts the web page's server (page/page.hpp). Call it before serving anything else.
  asio::awaitable<Status> start_page(const base::UiSection& settings);
  // Stops accepting, and closes all connections. Idempotent. Call it on the event loop's thread.
  void stop();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace skep::api
