// The client through which skepd calls a balancer driver (skep/lb.h; see also client.hpp). It
// adapts requests to the driver's capabilities.
//
// A balancer's state is divided into scopes: one per network, and one for the published ports.
// Operations on one scope run in order. After a driver restart, each scope is restored separately.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "clients/lb.hpp"

namespace skep::drivers {

// The balancer keeps published ports under this scope name. Every other scope is a network's id.
inline constexpr const char* kIngressScope = "ingress";

inline constexpr const char* kNoPortAddresses =
    "this node's balancer can't publish a port at one address only";

struct BalancerEndpoint {
  std::string scope;
  std::string endpoint;
  std::string netns;  // path; empty: the node itself
  std::string interface;
  std::string address;    // CIDR
  std::string mac;        // may be empty
  std::string task = {};  // its name as a backend; empty for the node
};

struct BalancerStats {
  std::vector<LbTableStats> tables;  // a table that scopes share has the same name in each
  std::map<std::string, int64_t> connections = {};  // by service; absent: not counted
};

class BalancerDriver : public BalancerClient {
 public:
  using BalancerClient::BalancerClient;

  virtual Reply<void> endpoint_attach(BalancerEndpoint endpoint);
  // Whether the driver can publish a port on a single address, rather than on all of the node's.
  virtual Reply<bool> has_port_addresses();
  // Updates the services of `scope` (a network's id, or kIngressScope), and returns the generation
  // number now in effect. If the driver can't enforce a service's `allow` list of clients, that
  // service's ports stay closed, and check() reports them. Fails with unimplemented if a port has
  // an address and has_port_addresses() is false.
  Reply<int64_t> apply(std::string scope, NumberedChange<LbService> change) override;
  virtual Reply<void> cut(std::string scope, std::string task);
  // One message for each difference between the kernel and the applied state.
  Reply<std::vector<std::string>> check(std::string scope) override;
  // Counts the connections and the use of the flow tables. The driver may read all its flows for
  // this.
  virtual Reply<BalancerStats> stats(std::string scope);
  // Tells the balancer which ingress tunnel to use, as returned by NetworkDriver::ingress_tunnel.
  // Also succeeds if the driver needs no tunnel.
  Reply<void> ingress_tunnel_set(std::string scope, std::string ingress_tunnel) override;

 private:
  Reply<void> close_unchecked_ports(NumberedChange<LbService>& change);

  // The services that admit only certain clients (`allow`), and whose ports stay closed because
  // this driver can't enforce that. Maps each service to one of those ports.
  std::map<std::string, std::string> kept_closed_;
};

}  // namespace skep::drivers
