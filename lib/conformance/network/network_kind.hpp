// Helpers shared by the conformance cases for network drivers. network_kind() gives the generic
// lifecycle cases their test object: one network with one endpoint that joins a namespace.
//
// A driver works in its process's network namespace, which is new for each case (namespaces.hpp).
// In the profile (the user's JSON file about the driver), "network" may have {"subnets": "10.213",
// "create": {..}}: the first two bytes of the test subnets, and extra fields for `create`.
// With "lan": true, the node has an interface `lan0`, for a driver that needs a parent.
//
// An overlay ("global") driver is also given a gateway, a tunnel that ends at 127.0.0.1, and its
// endpoints' addresses. Only global_cases.cpp has a second node.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lib/conformance/case.hpp"

namespace skep::conformance {

const Kind& network_kind();

// The conformance cases for network drivers, grouped by the part of skep/network.h that they test.
std::vector<Case> network_endpoint_cases();
std::vector<Case> network_restart_cases();
std::vector<Case> network_global_cases();

// An operation of skep.network/1 by name.
const host::Operation& network(std::string_view name);

// Skips the case unless it runs in a network namespace of its own.
Status network_possible(Run& run);

// Whether the driver has the operations that only overlay ("global") drivers have.
bool is_global(const Driver& driver);

// A test network, as skepd would record it.
struct Net {
  std::string id;
  json create;  // the request
  json handle;
};

// A test endpoint, as skepd would record it.
struct Endpoint {
  std::string id;
  json create;  // the request
  json handle;
  std::string address;  // without prefix
  std::string mac;
  std::string gateway;
  std::string netns;  // its path
};

// The `create` request for test network `number`, on its own subnet: 10.213.NUMBER.0/PREFIX.
json network_request(const Run& run, int number, int prefix = 24);
// Extends a `create` request for an overlay driver: adds a gateway and a tunnel to 127.0.0.1.
json with_tunnel(json create, int number);
// The IP address with the host part `host` in the subnet of a `create` request.
std::string host_address(const json& create, size_t host);
Result<Net> make_network(Run& run, Driver& driver, int number, int prefix = 24);
// Returns a test case that starts the driver, creates test network 0, and then calls `check`.
std::function<Status(Run&)> on_network(Status (*check)(Run&, Driver&, const Net&));
// An `endpoint_create` request. For an overlay driver it has an address with the host part `host`.
json endpoint_request(const Driver& driver, const Net& net, const std::string& name, size_t host);
// Calls `endpoint_create`. `name` must be unique within the case. An overlay driver's endpoints get
// addresses whose host parts count up from `first_host`.
Result<Endpoint> make_endpoint(Run& run, Driver& driver, const Net& net, const std::string& name,
                               size_t first_host = 2);
// Creates an endpoint and a namespace, then calls join.
Result<Endpoint> attach(Run& run, Driver& driver, const Net& net, const std::string& name,
                        size_t first_host = 2);
json join_request(const Net& net, const Endpoint& endpoint);
json named(const Net& net, const Endpoint& endpoint);
// Calls leave and endpoint_remove for each endpoint, and then removes the network.
Status take_away(Run& run, Driver& driver, const Net& net, const std::vector<Endpoint>& endpoints);

// Kills the driver with SIGKILL and restarts it. Then tells it, by `restore` requests, that `nets`
// and `endpoints` exist.
Status restart(Run& run, Driver& driver, const std::vector<Net>& nets,
               const std::vector<Endpoint>& endpoints);

// Problems with the interface in the endpoint's namespace. Empty if it is up, has its address and
// MAC, and the default route points to the gateway.
std::vector<std::string> interface_faults(const Endpoint& endpoint);
// The names of all interfaces in this process's namespace.
std::vector<std::string> interfaces_here();

// Whether a byte gets from one endpoint's namespace to the other's address and back, by TCP.
bool reaches(const Endpoint& from, const Endpoint& to);

}  // namespace skep::conformance
