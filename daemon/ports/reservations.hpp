// The sockets that reserve this node's published ports, as the agent sees them
// (docs/decisions/0062).
//
// A port gets one wildcard socket for each family. Where a process listened first, it gets one
// socket for each other address of the node instead. It keeps those when the process has gone,
// because a local user could bind while they are exchanged. The process skep-ports has copies of
// all sockets, relays IPv6 clients, and runs only while there is a socket. What an earlier skepd
// has reserved stays so until the first apply(). All calls run on the loop, and work on a thread.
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
  bool operator==(const Wanted&) const = default;
};
using WantedPorts = std::map<model::Port, Wanted>;

// The IPv4 addresses at which other processes have ports. 0.0.0.0 stands for all.
using Taken = std::map<model::Port, std::set<model::Ipv4>>;

struct Reserved {
  Taken yielded;
  bool settled = true;  // false: apply() has more to do in a second, even for the same ports
};

class Reservations {
 public:
  virtual ~Reservations() = default;

  // Reserves these ports, frees all others, and repairs. What fails shows in check(). Errors:
  // internal, if the kernel's tables can't be read.
  virtual boost::asio::awaitable<Result<Reserved>> apply(WantedPorts wanted) = 0;
  // Where other processes listen on these ports now. Errors: as above.
  virtual boost::asio::awaitable<Result<Taken>> taken(std::set<model::Port> ports) = 0;
  // One message for each thing that the last apply() failed to do, or that was lost since.
  virtual boost::asio::awaitable<Result<std::vector<std::string>>> check() = 0;
};

struct ReservationOptions {
  std::string program;  // path of skep-ports
  std::string run_dir;  // where the link to it is
};

// Destroying the result leaves the ports reserved.
std::unique_ptr<Reservations> make_reservations(const ReservationOptions& options);

}  // namespace skep::ports
