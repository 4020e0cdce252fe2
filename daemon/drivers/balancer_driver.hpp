// The client through which skepd calls a balancer driver (skep/lb.h; see also client.hpp). It
// adapts requests to the driver's capabilities.
//
// A balancer's state is divided into scopes: one per network, and one for the published ports.
// Operations on one scope run in order. After a driver restart, each scope is restored separately.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "clients/lb.hpp"

namespace skep::drivers {

// A load balancer keeps its services in named groups, called scopes. This is the name of the group
// for published ports. Every other group belongs to one network, and is named by that network's id.
inline constexpr const char* kIngressScope = "ingress";

inline constexpr const char* kNoPortAddresses =
    "this node's balancer can't publish a port at one address only";

struct BalancerEndpoint {
  std::string scope;
  std::string endpoint;
  std::string netns;  // path; empty: the node itself
  std::string interface;
  std::string address;            // CIDR
  std::string mac;                // may be empty
  std::string task = {};          // its name as a backend; empty for the node
  std::string node_address = {};  // only for the node
};

struct BalancerStats {
  std::vector<LbTableStats> tables;  // a table that scopes share has the same name in each
  std::map<std::string, int64_t> connections = {};  // by service; absent: not counted
};

class BalancerDriver : public BalancerClient {
 public:
  using BalancerClient::BalancerClient;

  // Whether its capabilities lacked `common_tunnel` at its last probe.
  bool has_private_tunnel = false;

  virtual Reply<void> endpoint_attach(BalancerEndpoint endpoint);
  // Whether the driver can publish a port on a single address, rather than on all of the node's.
  virtual Reply<bool> has_port_addresses();
  // Updates the load-balanced services of one network, or the published ports: `scope` is the
  // network's id, or kIngressScope. Returns the version number (generation) of the service list now
  // in effect. A service may admit only the clients in its `allow` list. If the driver can't
  // enforce that, the service's ports stay closed, and check() reports them. Fails with
  // unimplemented if a port is published on a single address and has_port_addresses() is false.
  Reply<int64_t> apply(std::string scope, NumberedChange<LbService> change) override;
  virtual Reply<void> cut(std::string scope, std::string task);
  // One message for each difference between the kernel and the applied state.
  Reply<std::vector<std::string>> check(std::string scope) override;
  // Counts the connections and the use of the flow tables. The driver may read all its flows for
  // this.
  virtual Reply<BalancerStats> stats(std::string scope);
  // Tells the balancer which tunnel device to use to reach other nodes. `ingress_tunnel` is the
  // result of NetworkDriver::ingress_tunnel. Also succeeds if the driver needs no tunnel.
  Reply<void> ingress_tunnel_set(std::string scope, std::string ingress_tunnel) override;

 private:
  Reply<void> close_unchecked_ports(NumberedChange<LbService>& change);

  // The services that admit only certain clients (`allow`), and whose ports stay closed because
  // this driver can't enforce that. Maps each service to one of those ports.
  std::map<std::string, std::string> kept_closed_;
};

}  // namespace skep::drivers
