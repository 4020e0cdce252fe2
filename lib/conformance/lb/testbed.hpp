// The two test networks for balancers. Each has one node, a client and three backends, wired as
// skep's own network drivers would do it.
//
//   virtual IP       client, backends --veth-- bridge with the virtual IP --- VXLAN
//                    The bridge is in a namespace of its own, and every task is an endpoint.
//   published port   client --uplink-- node --- bridge --veth-- backends
//                    The node is the only endpoint. Its VXLAN is in `external` mode, and unbridged.
//
// The VXLAN device exists only for a driver with the capability needs_ingress_tunnel. All
// backends are on this node, except in tunnel_case.cpp. Building a testbed calls no driver.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "lib/conformance/case.hpp"
#include "lib/conformance/network/traffic.hpp"

namespace skep::conformance {

struct Testbed {
  Station client;
  std::vector<Station> backends;
  std::string address;  // what the client calls
  uint16_t port = 0;

  // The members below are what skepd would send to the balancer for this test network. `scope` is
  // the id by which the balancer knows the network.
  std::string scope;
  json ingress_tunnel;          // null: the driver needs none
  std::vector<json> endpoints;  // requests of endpoint_attach
  json service;                 // with `backends` in their order
};

// These two build a test network that suits the driver's `capabilities`, for traffic to a virtual
// IP or to a published port. wiring_possible() must have succeeded first.
Result<Testbed> virtual_ip_testbed(const Run& run, const json& capabilities);
Result<Testbed> published_port_testbed(const Run& run, const json& capabilities);

}  // namespace skep::conformance
