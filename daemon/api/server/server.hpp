// The Docker Engine API of this node, on Unix sockets and on any stream that it is given.
//
// Runs one coroutine per connection on the daemon's loop and never blocks it. The server borrows
// Control, Containers, Volumes and DriverSet, which must outlive it, and calls them only on the
// loop. It handles all of HTTP; the handlers are in engine/, logs/ and skep/.
//
// Lifecycle: construct, serve(), run the loop. stop() ends accepting and all connections. The
// loop must then run until idle before the server is destroyed.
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
  // Starts the web page's server (page/page.hpp). Call it before serving anything else.
  asio::awaitable<Status> start_page(const base::UiSection& settings);
  // Idempotent. Call on the loop's thread.
  void stop();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace skep::api
