// The published ports that processes of this machine keep for themselves.
//
// A balancer sees packets before local sockets do, so `--publish 22:80` would take SSH away. Such a
// port is left out on this node. It stays out for a while after its listener has gone, because a
// server that restarts doesn't listen for a moment. On the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <map>
#include <set>

#include "core/model/objects.hpp"
#include "daemon/base/async/blocking_work.hpp"

namespace skep::agent {

class PortsInUse {
 public:
  static constexpr std::chrono::seconds kScanPeriod{1};
  static constexpr std::chrono::seconds kKeptFor{10};

  // Looks for listeners on these ports. True if ports() has changed. Errors: internal.
  boost::asio::awaitable<Result<bool>> scan(std::set<model::Port> published);
  // The reference is valid as long as this object.
  const std::set<model::Port>& ports() const { return ports_; }

 private:
  async::BlockingWork work_;
  std::map<model::Port, std::chrono::steady_clock::time_point> last_seen_;
  std::set<model::Port> ports_;
};

}  // namespace skep::agent
