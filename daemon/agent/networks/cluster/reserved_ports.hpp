// Reserves this node's published ports by binding sockets to them, and tracks the addresses on
// which another process had such a port first. Runs on the event loop.
//
// A balancer sees packets before local sockets do, so `--publish 22:80` would cut off SSH. It must
// therefore leave those addresses to that process ("yield" them), even while the process restarts.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <optional>
#include <set>

#include "daemon/base/clock.hpp"
#include "daemon/drivers/balancer_driver.hpp"
#include "daemon/ports/reservations.hpp"

namespace skep::agent {

// The ports that are taken on an address that other machines can reach.
std::set<model::Port> taken_beyond_loopback(const ports::Taken& taken);

class ReservedPorts {
 public:
  static constexpr std::chrono::seconds kLookPeriod{1};

  // `sockets` must outlive this object. It may be null if reserve() is never called.
  explicit ReservedPorts(ports::Reservations* sockets) : sockets_(sockets) {}

  // Reserves exactly the `wanted` ports; returns at once if there is nothing to do. Returns true if
  // the set of ports left to other processes, yielded(), has changed. A failure is logged and makes
  // settled() false, which tells the caller to retry.
  boost::asio::awaitable<bool> reserve(ports::WantedPorts wanted);
  // The ports to reserve again after a reboot, each with its address. These are the ports of the
  // last reserve(), except those that another process had first: it must be able to bind them
  // again.
  model::Labels to_store() const;
  // Reserves the published ports again after a reboot. `stored` is what to_store() returned before
  // the reboot. It doesn't record which IPv6 clients may connect to a port, so all IPv6 clients are
  // refused for now.
  boost::asio::awaitable<void> restore(model::Labels stored);
  // Forgets the ports saved before the reboot. Until this call, reserve() keeps them reserved too.
  void end_restore() { restored_.clear(); }
  // Makes the next reserve() do its work even if the ports are unchanged.
  void forget() { wanted_.reset(); }
  // Whether the last reserve() left nothing to retry. If not, call it again after kLookPeriod.
  bool settled() const { return reserved_.settled; }

  // The ports passed to reserve() that another process has already bound, on 0.0.0.0 or on
  // `address`.
  std::set<model::Port> closed(model::Ipv4 address = {}) const;
  // If another process has bound one of the service's published ports on some addresses, adds these
  // to the port's `except` list, so that the balancer leaves that traffic alone.
  void add_exceptions(drivers::LbService& service) const;
  const ports::Taken& yielded() const { return reserved_.yielded; }
  ports::Reservations& sockets() const { return *sockets_; }

 private:
  ports::Reservations* sockets_;
  std::optional<ports::WantedPorts> wanted_;  // by the last reserve() that did something
  ports::WantedPorts restored_;
  base::MonoTime next_look_;
  ports::Reserved reserved_;
};

}  // namespace skep::agent
