// Typed client for this node's load balancer: the documents of skep/lb.h as structs, its operations
// as coroutines.
//
// Translation only, as in network_driver.hpp; skep/lb.h says what each operation means and how it
// fails. Operations on one scope run in order. All calls run on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/model/result.hpp"
#include "daemon/drivers/numbered_change.hpp"
#include "daemon/drivers/restore_plan.hpp"

namespace skep::drivers {

class Plugin;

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

struct BalancedService {
  struct Port {
    std::string protocol;
    int64_t published = 0;
    int64_t target = 0;
    std::string address = {};  // IP: the node's only one at which it answers; empty: all
    std::vector<std::string> except = {};  // IPs at which it doesn't answer
    bool operator==(const Port&) const = default;
  };
  struct Backend {
    std::string task;
    std::string address;  // IP
    std::string mac;
    std::string node_address;
    bool draining = false;
    std::vector<Port> targets = {};  // where they differ from the service's; 0: draining for it
  };
  std::string service;
  std::vector<std::string> vips;
  std::vector<Port> ports;  // empty with vips: every port
  std::vector<Backend> backends;
  std::vector<Port> closed_ports = {};  // this node's backends serve them for other nodes only
  std::vector<std::string> allow = {};  // IPv4 CIDRs of the only clients of its ports; empty: all
};

// A table in which a balancer remembers flows.
struct FlowTable {
  std::string name;
  int64_t used = 0;
  std::optional<int64_t> capacity = {};  // none: no limit
  std::optional<int64_t> evicted = {};   // none: not counted
};

struct BalancerStats {
  std::vector<FlowTable> tables;                    // scopes that share one report the same name
  std::map<std::string, int64_t> connections = {};  // by service; absent: not counted
};

class BalancerDriver {
 public:
  template <class T>
  using Reply = boost::asio::awaitable<Result<T>>;

  // `plugin` must outlive this object.
  explicit BalancerDriver(Plugin& plugin) : plugin_(&plugin) {}
  virtual ~BalancerDriver() = default;
  BalancerDriver(const BalancerDriver&) = delete;
  BalancerDriver& operator=(const BalancerDriver&) = delete;

  virtual Reply<void> endpoint_attach(BalancerEndpoint endpoint);
  virtual Reply<void> endpoint_detach(std::string scope, std::string endpoint);
  // Whether apply() honours a port's address. A driver without that would open it on all.
  virtual Reply<bool> has_port_addresses();
  // Returns the generation in effect. Errors: also unimplemented, unless has_port_addresses() or no
  // port has an address. A driver that can't limit clients gets the ports of a service with `allow`
  // as closed ones, and check() names them.
  virtual Reply<int64_t> apply(std::string scope, NumberedChange<BalancedService> change);
  virtual Reply<void> cut(std::string scope, std::string task);
  virtual Reply<void> release(std::string scope);
  // One message for each difference between the kernel and the applied state.
  virtual Reply<std::vector<std::string>> check(std::string scope);
  // The driver may read all of its flows for this.
  virtual Reply<BalancerStats> stats(std::string scope);
  // `fabric` comes from NetworkDriver::fabric. Also succeeds if the driver doesn't need it.
  virtual Reply<void> fabric_set(std::string scope, std::string fabric);

  // As in NetworkDriver. The objects are scopes.
  virtual Reply<void> restore_from(RestoreSource source);
  virtual void forget_source();
  virtual Reply<void> restore_done(std::vector<std::string> ids);

 protected:
  BalancerDriver() = default;  // for a test's fake, which overrides every operation

 private:
  Reply<void> close_unchecked_ports(NumberedChange<BalancedService>& change);

  Plugin* plugin_ = nullptr;
  std::map<std::string, std::string> kept_closed_;  // a port of each such service
};

}  // namespace skep::drivers
