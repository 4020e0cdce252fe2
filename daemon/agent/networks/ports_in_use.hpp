// Tracks the published ports that processes on this machine are already using.
//
// A balancer sees packets before local sockets do, so `--publish 22:80` would cut off SSH. Such a
// port is excluded on this node. It stays excluded for a while after its listener closes, because
// the server may just be restarting. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <map>
#include <set>

#include "core/model/objects.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/clock.hpp"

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
  std::map<model::Port, base::MonoTime> last_seen_;
  std::set<model::Port> ports_;
};

}  // namespace skep::agent
