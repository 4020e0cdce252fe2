// The Docker Engine API of this node, on a Unix socket.
//
// Runs one coroutine per connection on the daemon's loop and never blocks it. The server borrows
// Control, Containers, Volumes and DriverSet, which must outlive it, and calls them only on the
// loop. It handles all of HTTP; the handlers are in one api_*.cpp per resource.
//
// Lifecycle: construct, listen(), run the loop. stop() closes the socket and all connections. The
// loop must then run until idle before the server is destroyed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/io_context.hpp>
#include <memory>

#include "core/model/result.hpp"
#include "daemon/agent/node_resources.hpp"
#include "daemon/api/options.hpp"
#include "daemon/manager/control.hpp"

namespace skep::drivers {
class DriverSet;
}

namespace skep::api {

namespace asio = boost::asio;

class ApiServer {
 public:
  ApiServer(asio::io_context& loop, manager::Control& control, agent::NodeResources node,
            drivers::DriverSet& drivers, Options options);
  ~ApiServer();
  ApiServer(const ApiServer&) = delete;
  ApiServer& operator=(const ApiServer&) = delete;

  // Creates the socket (0660, with the configured group) and starts accepting. A stale socket file
  // is replaced; a live one is a conflict.
  Status listen();
  // Idempotent. Call on the loop's thread.
  void stop();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace skep::api
