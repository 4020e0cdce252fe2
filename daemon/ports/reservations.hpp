// Reserves this node's published ports by binding sockets to them, so that no other process can
// (docs/internals/networks.md#published-ports).
//
// A port gets a wildcard socket for IPv4 and one for IPv6. If a process already listens on one
// address, the port instead gets a socket on each of the node's other addresses. These stay after
// that process exits, because a local user could grab the port during a switch to a wildcard
// socket.
//
// The helper process skep-ports holds duplicates of all sockets, relays IPv6 clients, and runs only
// while there is a socket. So reservations survive a restart of skepd, until the first apply().
// Calls are made on the event loop, and do their work on another thread.
//
// A port without wildcard sockets is reserved on a new address of the node only after a second. A
// UDP port that a client's socket occupies is reserved once that socket is closed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::ports {

struct Wanted {
  model::Ipv4 address = {};  // the port's only address on the node; unset: all, IPv6 too
  std::vector<std::string> ipv6_clients = {"::/0"};  // CIDRs
  // If not 0, IPv6 clients go to this port, with the PROXY protocol (model::PortConfig::relay_for).
  uint16_t relay_port = 0;
  std::string relay_key = {};
  bool heeds_firewall = false;  // if not, IPv6 clients pass the default policy of ip6tables
  bool ipv4_only = false;
  bool operator==(const Wanted&) const = default;
};
using WantedPorts = std::map<model::Port, Wanted>;

// For each port, the IPv4 addresses on which other processes listen. 0.0.0.0 stands for all.
using Taken = std::map<model::Port, std::set<model::Ipv4>>;

struct Reserved {
  Taken yielded;
  bool settled = true;  // false: apply() has more to do in a second, even for the same ports
};

class Reservations {
 public:
  virtual ~Reservations() = default;

  // Binds sockets to the `wanted` ports so that no other process can take them, and releases all
  // other ports. Also replaces sockets that have been lost since the last call. check() reports the
  // ports that couldn't be reserved. Errors: internal, if the lists of sockets in /proc can't be
  // read.
  virtual boost::asio::awaitable<Result<Reserved>> apply(WantedPorts wanted) = 0;
  // The addresses on which other processes listen on these ports now. Errors: as apply().
  virtual boost::asio::awaitable<Result<Taken>> taken(std::set<model::Port> ports) = 0;
  // Returns a message for each failure of the last apply(), such as a port that it couldn't
  // reserve, and for each reservation that has been lost since.
  virtual boost::asio::awaitable<Result<std::vector<std::string>>> check() = 0;
};

struct ReservationOptions {
  std::string program;  // path of skep-ports
  std::string run_dir;  // the folder of the control socket of skep-ports
};

// Creates the Reservations. Destroying that object leaves the ports reserved, because the helper
// process skep-ports holds duplicates of the sockets.
std::unique_ptr<Reservations> make_reservations(const ReservationOptions& options);

}  // namespace skep::ports
