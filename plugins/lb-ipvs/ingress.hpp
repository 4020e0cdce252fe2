// Sets up the devices, routes and nftables rules that carry a connection from a published port to a
// container on any node. IPVS, the kernel's load balancer, chooses the container (the backend).
//
// IPVS runs in a network namespace of its own, called the director, which a veth pair connects to
// the node. That lets it serve connections to 127.0.0.1, and keeps its table and timeouts apart
// from other software. In that table, a backend on another node has a made-up address, called its
// alias. Only destinations are translated, so the container sees the client's address.
//
// Example: a client connects to port 8080 of node A, and reaches port 80 of a container on node B.
// The kernel's connection tracking (conntrack) sees up to three separate flows:
//
//  1  client -> A:8080     A translates the destination to the director's address.
//  2  client -> alias:80   IPVS has chosen a backend. A sends the packet to a local container, or
//                          through the ingress tunnel to B.
//  3  client -> alias:80   B translates the destination to the container that the tunnel's header
//                          names, and saves A's address in the conntrack mark, for the replies.
//
// lb-ebpf uses the same tunnel format (docs/drivers/tunnel.md), so A and B may run either driver.
// There is no route for each backend. A single route adds a dummy tunnel header to every packet,
// and an nftables rule then writes the real container and node into it.
//
// Replies in flows 2 and 3 must leave by the device that the request came in on, wherever the
// client is. So during routing, the client's address is swapped for a placeholder that is routed to
// that device. Policy routing can't do that: the client may be this very node.
// Flow 1 also uses a placeholder if an outside client's address lies in a local bridge's subnet.
//
// Throws sdk::Failure. Works in the namespace of the calling thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "rules.hpp"
#include "skep/cpp/lb.hpp"

namespace skep::lb_ipvs {

// The driver's own addresses come from a reserved range (RFC 1112).
inline constexpr const char* kAliasSubnet = "240.0.0.0/8";
inline constexpr const char* kVethName = "skep-ipvs";
inline constexpr const char* kVethAddress = "240.0.0.1";
inline constexpr const char* kDirectorAddress = "240.0.0.2";
// To make a reply leave by a particular device, the client's address is replaced during routing by
// one of these placeholders. They are routed to the veth, to the ingress tunnel, and along the
// node's default route, respectively.
inline constexpr const char* kBehindVeth = "240.0.0.4";
inline constexpr const char* kBehindTunnel = "240.0.0.5";
inline constexpr const char* kBehindUplink = "243.0.0.1";

// The network mask of a prefix from 0 to 32, in host byte order.
inline uint32_t mask_of(int prefix) {
  return static_cast<uint32_t>(~uint64_t{0} << (32 - prefix));
}

// Returns the nftables tables for published ports. `bridge` describes the node's default bridge,
// through which the node reaches its containers.
Tables ingress_tables(const sdk::IngressTunnel& ingress_tunnel, const sdk::LbEndpoint& bridge);

// Creates or corrects the veth and routes to the IPVS namespace (`director`, a borrowed fd).
void connect_director(int director, const sdk::IngressTunnel& ingress_tunnel);
// Checks the veth and routes that connect_director() sets up, and returns one message for each
// deviation.
std::vector<std::string> director_drift(int director, const sdk::IngressTunnel& ingress_tunnel);
// Undoes connect_director(), without any saved state. Succeeds if already disconnected.
void disconnect_director();

}  // namespace skep::lb_ipvs
