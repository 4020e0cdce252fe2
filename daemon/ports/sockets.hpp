// Creates the sockets that reserve published ports, and finds other sockets that use those ports.
//
// All functions act on the calling thread's network namespace. Listeners are read from /proc, which
// every kernel has; sock_diag needs modules that may be missing. [any-thread]
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/ip/address.hpp>
#include <optional>
#include <set>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::ports {

// An IPv4 or IPv6 address, but never an IPv4-mapped IPv6 address. IPv4 addresses sort first.
using Address = boost::asio::ip::address;

// A socket's port and address. The address 0.0.0.0 or :: stands for all of its family.
struct Binding {
  model::Port port;
  Address address;
  uint64_t inode = 0;  // set by binding_of() only
};

// Returns the server sockets on `ports`: listening TCP sockets and unconnected UDP sockets. The
// result doesn't say whether a socket bound to :: also accepts IPv4. Blocks for milliseconds.
// Errors: internal if /proc can't be read.
Result<std::vector<Binding>> listeners_on(const std::set<model::Port>& ports);
// The same for all ports of one protocol.
Result<std::vector<Binding>> listeners_of(model::PortProtocol protocol);
// Whether a socket has the port on all IPv4 addresses.
bool has_ipv4_wildcard(model::Port port);
// The addresses of the interfaces, without link-local IPv6 ones. Errors: internal.
Result<std::set<Address>> interface_addresses();

// Makes a socket that keeps other processes from binding this port and address. An IPv6 TCP socket
// also listens; an IPv4 TCP socket doesn't. For IPv4 TCP this function succeeds even if another
// process uses the port, so check listeners_on() first. Needs CAP_NET_ADMIN. Errors: conflict
// (another socket is in the way), unimplemented (the kernel has no IPv6), internal.
Result<Descriptor> reserving_socket(model::Port port, const Address& address);
// Sets whether net-bridge's rule in ip6tables admits the clients of a reserving IPv6 socket. At first
// it doesn't. Errors: internal.
Status set_passes_firewall(const Descriptor& socket, bool passes);
// Returns the port and address that `socket` reserves. Returns nullopt if it isn't an IP socket, or
// if it no longer listens because someone has run `ss --kill` on it.
std::optional<Binding> binding_of(const Descriptor& socket);

}  // namespace skep::ports
