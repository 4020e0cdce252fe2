// The networks that this node knows, as the Engine API needs them.
//
// Reads are answered from memory. Runs on the event loop. Cluster networks are created and removed
// through a manager, not here.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::agent {

class Networks {
 public:
  virtual ~Networks() = default;

  // The node-local networks ("bridge", "host", and those that users have created).
  struct Local {
    std::string id;  // 64 hex
    std::string name;
    std::string driver;
    std::string subnet;
    std::string gateway;
    model::WallTime created_at;
    bool user_defined = false;  // created by a user; other networks lack the fields below
    bool internal = false;
    bool attachable = false;
    model::Labels labels{};
    model::Labels options{};
    model::Cidr ip_range{};     // the part of the subnet to allocate from; none: all
    model::Labels auxiliary{};  // addresses that are never allocated, by name
  };
  virtual std::vector<Local> local_networks() const = 0;
  // Creates a local network with `spec.driver` and returns its id. Errors: those of UserNetworks::create();
  // unavailable on a node without skep's DNS resolver.
  virtual boost::asio::awaitable<Result<std::string>> create_local(model::NetworkSpec spec) = 0;
  // Removes a user-defined local network. Errors: not_found; conflict while a running container is
  // connected to it; any error of the network driver.
  virtual boost::asio::awaitable<Status> remove_local(std::string id) = 0;
  // The cluster's networks as last known to this node. Empty outside a cluster.
  virtual std::vector<model::Network> cluster_networks() const = 0;
  // Whether new connections from here can reach the task on that network, or this node doesn't use the network.
  virtual bool leads_to(model::NetworkId network, model::TaskId task) const = 0;
  // Whether the managers' word has arrived that a service publishes this port.
  virtual bool publishes(model::Port port) const = 0;
  // The network drivers that work on this node, sorted by name.
  struct Driver {
    std::string name;     // as in `network create -d`
    bool global = false;  // it serves only cluster networks; otherwise the default scope is local
  };
  virtual std::vector<Driver> drivers() const = 0;

  struct ClosedPort {
    model::Port port;
    std::string command;    // opens it
    bool partly = false;    // the firewall admits some clients to every port
    bool bypassed = false;  // it is published, and doesn't heed the firewall
  };
  struct Firewall {
    std::vector<ClosedPort> closed;
    bool is_ignored = false;  // by the node's balancer
  };
  // Which of `ports` the node's firewall closes. Without any, which of the first 1 024 that the node
  // publishes for other machines. Errors: those of the bridge's driver.
  virtual boost::asio::awaitable<Result<Firewall>> firewall(std::vector<model::Port> ports) = 0;
};

}  // namespace skep::agent
