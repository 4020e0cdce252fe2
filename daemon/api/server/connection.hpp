// One client's HTTP connection to the API server. It serves requests one after another.
//
// A Connection owns its byte stream, runs on the event loop, and lives until its run() returns. The
// server tracks connections only so that it can close them.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <memory>

#include "daemon/api/handler/context.hpp"
#include "daemon/api/http/stream.hpp"
#include "daemon/api/server/routing.hpp"

namespace skep::api {

class Connection {
 public:
  virtual ~Connection() = default;
  // Serves requests until the client closes, breaks the protocol, or close() is called.
  virtual asio::awaitable<void> run() = 0;
  // Cancels all waits on the stream. run() returns soon after.
  virtual void close() = 0;

  // Makes a connection whose requests run as the user `principal`, unless `router` overrides that.
  static std::unique_ptr<Connection> make(std::unique_ptr<Stream> stream,
                                          model::Principal principal, const Router& router,
                                          Context& context);
};

}  // namespace skep::api
