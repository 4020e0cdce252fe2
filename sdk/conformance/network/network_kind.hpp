// Networks as the generic cases see them: one network with one endpoint that joins a namespace.
// Also the helpers shared by the network.h cases.
//
// A driver works in its process's network namespace, which the kit creates for each case
// (sdk/conformance/namespaces.hpp). The profile's "network" field may have {"subnets": "10.213",
// "create": {..}}: the first two bytes of the subnets that the cases request, and extra fields for
// create.
//
// A global driver is also given a gateway, a tunnel that ends at 127.0.0.1, and its endpoints'
// addresses. Only global_cases.cpp has a second node.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sdk/conformance/case.hpp"

namespace skep::conformance {

const Kind& network_kind();

// The cases of network.h, by part of the contract.
std::vector<Case> network_endpoint_cases();
std::vector<Case> network_restart_cases();
std::vector<Case> network_global_cases();

// An operation of skep.network/1 by name.
const host::Operation& network(std::string_view name);

// Skips the case unless it has a network of its own.
Status network_possible(Run& run);

// Whether the driver has the operations that only global drivers have.
bool is_global(const Driver& driver);

// A case's network, as the host would record it.
struct Net {
  std::string id;
  json create;  // the request
  json handle;
};

// An endpoint, as the host would record it.
struct Endpoint {
  std::string id;
  json create;  // the request
  json handle;
  std::string address;  // without prefix
  std::string mac;
  std::string gateway;
  std::string netns;  // its path
};

// The request for network number `number`, on a subnet of its own: 10.213.NUMBER.0/PREFIX.
json network_request(const Run& run, int number, int prefix = 24);
// The same request for a global driver: with a gateway, and a tunnel that ends at 127.0.0.1.
json with_tunnel(json create, int number);
// Address number `host` in the subnet of a create request.
std::string host_address(const json& create, size_t host);
Result<Net> make_network(Run& run, Driver& driver, int number, int prefix = 24);
// A case that begins with a started driver and its network number 0.
std::function<Status(Run&)> on_network(Status (*check)(Run&, Driver&, const Net&));
// The request for an endpoint; for a global driver, with the subnet's address number `host`.
json endpoint_request(const Driver& driver, const Net& net, const std::string& name, size_t host);
// endpoint_create; `name` is unique within the case. A global driver's endpoints get the
// addresses from number `first_host` on.
Result<Endpoint> make_endpoint(Run& run, Driver& driver, const Net& net, const std::string& name,
                               size_t first_host = 2);
// Creates an endpoint and a namespace, then calls join.
Result<Endpoint> attach(Run& run, Driver& driver, const Net& net, const std::string& name,
                        size_t first_host = 2);
json join_request(const Net& net, const Endpoint& endpoint);
json named(const Net& net, const Endpoint& endpoint);
// Calls leave and endpoint_remove for each endpoint, and then removes the network.
Status take_away(Run& run, Driver& driver, const Net& net, const std::vector<Endpoint>& endpoints);

// Kills the driver with SIGKILL, restarts it, and restores these objects.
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
