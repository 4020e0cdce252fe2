// Implements Networks, and owns the parts of a node's networking: its bridges, its share of the
// cluster's networks, and the sandboxes that join them. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/networks/container/sandboxes.hpp"
#include "daemon/agent/networks/networks.hpp"

namespace skep::agent {

class NodeNetworks final : public Networks {
 public:
  // All references must outlive this object, and it must outlive the coroutines of `background`.
  NodeNetworks(asio::any_io_executor loop, const AgentOptions& options, AgentDb& db,
               NetworkDrivers drivers, async::CoroutineGroup& background);
  ~NodeNetworks() override;

  // Restores the network drivers' state after skepd has started. `stored` are the sandboxes in
  // agent.db; `all_known` is false if that database may have lost some. Fails on a database error.
  asio::awaitable<Status> start(const std::vector<StoredSandbox>& stored, bool all_known);
  // Takes over the containers' network sandboxes that exist but are missing from agent.db
  // (Sandboxes::adopt_existing()). Then lets all drivers remove the objects that no sandbox uses.
  asio::awaitable<void> adopt_existing(std::vector<StoredSandbox> lost);
  // Applies the changes to the cluster's networks that the managers have sent.
  void take(const NetworkChanges& changes);
  // Marks the node as being in no cluster and drops the cluster's networks, until the next take().
  void take_nothing();

  std::vector<Local> local_networks() const override;
  asio::awaitable<Result<std::string>> create_local(model::NetworkSpec spec) override;
  asio::awaitable<Status> remove_local(std::string id) override;
  std::vector<model::Network> cluster_networks() const override { return cluster.list(); }
  bool leads_to(model::NetworkId network, model::TaskId task) const override;
  bool publishes(model::Port port) const override { return cluster.ingress_ports().contains(port); }
  std::vector<Driver> drivers() const override;
  asio::awaitable<Result<Firewall>> firewall(std::vector<model::Port> ports) override;

  // A task's networks, as `docker inspect` shows them.
  std::vector<ContainerNetwork> shown(const Endpoints& endpoints) const;
  // A standalone container's networks, for `docker inspect`. `endpoints` is empty unless it runs.
  std::vector<ContainerNetwork> shown(const Sandbox& sandbox, const Endpoints& endpoints) const;

  // Adds a driver that appeared after start(), as NetworkDrivers::others has them.
  void add_driver(const std::string& name, drivers::NetworkDriver& driver);
  // Whether this node has a network of the driver.
  bool has_networks_of(const drivers::Plugin& plugin) const;

  NetworkDrivers all_drivers;
  std::set<std::string>
      offered;  // the names among `all_drivers.others` whose driver wasn't removed
  LocalNetwork bridge;
  UserNetworks user_networks;
  ClusterNetworks cluster;
  Sandboxes sandboxes;

 private:
  // The ports that the node publishes for other machines, and whether each heeds the firewall.
  std::map<model::Port, bool> public_ports();
  std::set<drivers::NetworkDriver*> other_drivers() const;
  asio::awaitable<void> restore(drivers::NetworkDriver* driver);
  drivers::RestorePlan plan_for(const drivers::NetworkDriver& driver);

  const AgentOptions& options_;
  async::CoroutineGroup& background_;
};

}  // namespace skep::agent
