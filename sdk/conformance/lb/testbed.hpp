// One node with a client and three backends, wired as the shipped network drivers would do it.
//
//   virtual IP       client, backends --veth-- bridge with the virtual IP --- VXLAN
//                    The bridge is in a namespace of its own, and every task is an endpoint.
//   published port   client --uplink-- node --- bridge --veth-- backends
//                    The node is the only endpoint. Its VXLAN is external, and isn't a bridge port.
//
// The VXLAN exists only for a driver with the capability needs_ingress_tunnel. It leads nowhere:
// all backends are on this node. Building a testbed calls no driver.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "sdk/conformance/case.hpp"
#include "sdk/conformance/network/traffic.hpp"

namespace skep::conformance {

struct Testbed {
  Station client;
  std::vector<Station> backends;
  std::string address;  // what the client calls
  uint16_t port = 0;

  // The requests that a host would send to the driver.
  std::string scope;
  json ingress_tunnel;          // null: the driver needs none
  std::vector<json> endpoints;  // requests of endpoint_attach
  json service;                 // with `backends` in their order
};

// Both functions require wiring_possible(). `capabilities` are the driver's.
Result<Testbed> virtual_ip_testbed(const Run& run, const json& capabilities);
Result<Testbed> published_port_testbed(const Run& run, const json& capabilities);

}  // namespace skep::conformance
