// The client of this node's load balancer: the operations of skep/lb.h (see client.hpp), adapted to
// the driver's capabilities.
//
// Operations on one scope run in order. The objects of a RestorePlan are scopes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "clients/lb.hpp"

namespace skep::drivers {

// The scope of the published ports. Every other scope is a network's id.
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
  std::vector<LbTableStats> tables;                 // scopes that share one report the same name
  std::map<std::string, int64_t> connections = {};  // by service; absent: not counted
};

class BalancerDriver : public BalancerClient {
 public:
  using BalancerClient::BalancerClient;

  virtual Reply<void> endpoint_attach(BalancerEndpoint endpoint);
  // Whether apply() honours a port's address. Other drivers would open the port on all addresses.
  virtual Reply<bool> has_port_addresses();
  // Returns the generation in effect. Errors: also unimplemented, unless has_port_addresses() or no
  // port has an address. A driver that can't limit clients gets the ports of a service with `allow`
  // as closed ones, and check() names them.
  Reply<int64_t> apply(std::string scope, NumberedChange<LbService> change) override;
  virtual Reply<void> cut(std::string scope, std::string task);
  // One message for each difference between the kernel and the applied state.
  Reply<std::vector<std::string>> check(std::string scope) override;
  // Counts the connections and the use of the flow tables. The driver may read all its flows for
  // this.
  virtual Reply<BalancerStats> stats(std::string scope);
  // `ingress_tunnel` comes from NetworkDriver::ingress_tunnel. Also succeeds if the driver doesn't
  // need it.
  Reply<void> ingress_tunnel_set(std::string scope, std::string ingress_tunnel) override;

 private:
  Reply<void> close_unchecked_ports(NumberedChange<LbService>& change);

  // By service whose `allow` the driver can't enforce: one of its ports.
  std::map<std::string, std::string> kept_closed_;
};

}  // namespace skep::drivers
