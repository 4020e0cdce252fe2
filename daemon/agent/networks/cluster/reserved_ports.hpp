// Keeps this node's published ports reserved, and knows what they yield to the node's processes.
//
// A balancer sees packets before local sockets do, so `--publish 22:80` would cut off SSH. It must
// leave out the addresses on which a process listened first, also while that one restarts. Runs on
// the loop.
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

  // Reserves these ports and no others. Returns at once if nothing is to do. True if what they yield
  // has changed. A failure is logged, and leaves the ports unsettled.
  boost::asio::awaitable<bool> reserve(ports::WantedPorts wanted);
  // The ports of the last reserve() that have sockets and yield nothing, each with its address, as text.
  model::Labels to_store() const;
  // Reserves what to_store() returned before a reboot. These ports admit no IPv6 client.
  boost::asio::awaitable<void> restore(model::Labels stored);
  // Until this call, each reserve() keeps the restored ports too.
  void end_restore() { restored_.clear(); }
  // The next reserve() assumes nothing.
  void forget() { wanted_.reset(); }
  // If false, call reserve() again after kLookPeriod.
  bool settled() const { return reserved_.settled; }

  // The ports that yield all addresses, or at least this one.
  std::set<model::Port> closed(model::Ipv4 address = {}) const;
  // Tells each port of the service which addresses it yields.
  void add_exceptions(drivers::BalancedService& service) const;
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
