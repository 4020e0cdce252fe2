// Published ports: the links, routes and rules that lead through IPVS to a container on any node.
//
// IPVS runs in a namespace of its own, the director, behind a veth. There it can serve 127.0.0.1,
// and neither its table nor its time-outs are shared with other software. A connection is up to
// three flows for conntrack, and the container sees the client's address:
//
//   1  client -> A:8080     node A translates the destination to the director.
//   2  client -> alias:80   IPVS has chosen. A sends it to a container, or through the tunnel to B.
//   3  client -> alias:80   B translates the destination to the container that the tunnel's header
//                           names, and keeps A in the flow's mark for the replies.
//
// The tunnel's format is that of lb-ebpf (docs/drivers/tunnel.md), so A and B may run either. One
// route sends every tunnelled packet to the node itself; a rule then fills in header and receiver.
//
// Flows 2 and 3 must return by the device they came from, wherever the client is. So while such a
// packet is routed, a placeholder behind that device stands in for the client's address. Policy
// routing can't do that: the client may be this very node (decisions/0020). A placeholder also
// leads flow 1 back to an outside client that has an address of a bridge's range.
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
// The placeholder addresses that stand in for a client during routing. The last one follows the
// node's default route.
inline constexpr const char* kBehindVeth = "240.0.0.4";
inline constexpr const char* kBehindTunnel = "240.0.0.5";
inline constexpr const char* kBehindUplink = "243.0.0.1";

// The network mask of a prefix from 0 to 32, in host byte order.
inline uint32_t mask_of(int prefix) {
  return static_cast<uint32_t>(~uint64_t{0} << (32 - prefix));
}

// `bridge` is the node's own endpoint.
Tables ingress_tables(const sdk::IngressTunnel& ingress_tunnel, const sdk::LbEndpoint& bridge);

// Creates or corrects links and routes. `director` is the descriptor of its namespace, borrowed.
void connect_director(int director, const sdk::IngressTunnel& ingress_tunnel);
// One message for each difference that connect_director() would correct.
std::vector<std::string> director_drift(int director, const sdk::IngressTunnel& ingress_tunnel);
// Needs no state from connect_director(). Succeeds if already disconnected.
void disconnect_director();

}  // namespace skep::lb_ipvs
