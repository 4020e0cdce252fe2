// State shared by this node's overlays and ingress network: the overlay driver, the balancer, the
// DNS resolver, and the directory (the managers' list of all networks and nodes).
//
// Call prepare() before every use of a driver. It switches to the currently chosen balancer, and
// tells the overlay driver which nodes may send tunnelled packets. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/any_io_executor.hpp>
#include <functional>
#include <optional>
#include <set>

#include "daemon/agent/networks/cluster/balancers.hpp"
#include "daemon/agent/networks/cluster/numbered_set.hpp"
#include "daemon/agent/networks/network_drivers.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/base/async/name_locks.hpp"

namespace skep::agent {

class DataPlane {
 public:
  // `scopes` is a callback that lists the existing networks. A load balancer driver is given that
  // list when it is first used and whenever it restarts, so that it can restore its state.
  DataPlane(asio::any_io_executor loop, NetworkDrivers drivers, AgentDb& db,
            const AgentOptions& options, drivers::RestoreSource scopes);
  ~DataPlane();

  // Whether an overlay driver is configured. Without one the node has no cluster networks.
  bool configured() const { return drivers_.overlay != nullptr; }
  // Checks for an overlay driver and a balancer. Errors: unavailable, naming the missing one.
  Status usable() const;
  // Selects the balancer, and sends the list of nodes to the overlay driver. Call it before each
  // use of either driver. Errors: those of usable() and of the overlay driver.
  asio::awaitable<Status> prepare();

  // Sends the list of the cluster's nodes and their tunnel UDP ports to the overlay driver, if it
  // has changed. The driver needs the list even if this node has no overlay, for firewall rules
  // that stop containers from sending to those ports. Does nothing while no nodes are known, or
  // without an overlay driver. Returns any error of the driver.
  asio::awaitable<Status> guard_tunnels();
  // Whether guard_tunnels() has given the overlay driver the list of nodes since skepd started.
  bool guarded() const { return guarded_; }
  // Removes the firewall rules that protect the tunnels' UDP ports (see guard_tunnels()) and
  // discards the node's key, if the node is known to be in no cluster. Call it when no task is left.
  // A failure is logged.
  asio::awaitable<void> end_guard();

  // The overlay driver and the DNS resolver. Both require that configured() is true.
  drivers::NetworkDriver& overlay() const { return *drivers_.overlay; }
  dns::Resolver& resolver() const { return *drivers_.resolver; }
  // Returns the network driver called `name`. As in StoredNetwork::driver, an empty name means the
  // overlay driver. Errors: not_found.
  Result<drivers::NetworkDriver*> driver(const std::string& name) const {
    return name.empty() ? drivers_.overlay : drivers_.other(name);
  }
  // Sends changes in the list of cluster nodes to a multi-host network driver other than the
  // overlay driver, if the driver implements nodes_apply(). With Nodes::all, sends the whole list.
  // Errors: the driver's.
  enum class Nodes : uint8_t { changed, all };
  asio::awaitable<Status> send_nodes(drivers::NetworkDriver* driver, Nodes which);
  // Adds a driver, as NetworkDrivers::others has them.
  void add_driver(const std::string& name, drivers::NetworkDriver& driver);
  // The balancers of this node, whether or not one is chosen.
  Balancers& balancers() { return balancers_; }
  // The balancers of this node; null until prepare() has chosen one.
  Balancers* balancer() { return balancers_.chosen() ? &balancers_ : nullptr; }

  // Applies a change to the list of the cluster's nodes and networks. `self` is this node.
  void take(const endpoints::Change& change, model::NodeId self);
  // Makes the next guard_tunnels() send the overlay driver the full list of nodes, because the
  // driver may have lost that list.
  void resend_nodes() {
    nodes_.mark_all();
    mark_key();
  }
  // Makes the next guard_tunnels() ask the overlay driver again for this node's WireGuard key, and
  // whether it supports encryption.
  void mark_key() { key_due_ = true; }
  // This node's WireGuard public key as the driver last reported it; empty before the first report.
  const drivers::NodeKey& key() const { return key_; }
  // Adds this node's WireGuard public key to `node`. If the ingress network is encrypted but this
  // node can't encrypt, adds the reason why it can't instead.
  void describe_key(model::NodeDescription& node) const;
  // This node's address in encrypted networks. Unset until the managers have accepted its key.
  model::Ipv4 inner_address() const;
  // The encryption settings for creating an encrypted network. Errors: precondition, with the
  // reason, if the node can't encrypt; unavailable until the managers have accepted its key.
  Result<drivers::Encryption> encryption() const;
  const endpoints::Table& directory() const { return directory_; }
  model::NodeId self() const { return self_; }
  // The local IP address at which this node receives tunnelled packets. Behind NAT it differs from
  // the address that the managers list. Unset if they list none.
  model::Ipv4 own_address() const { return local_; }
  // Sets the address from which the leader sees this node connect. The next follow_address() uses
  // it.
  void set_seen_address(model::Ipv4 address) { seen_ = address; }
  // Updates own_address(); call it after take(). Returns true if the local address, the advertised
  // address or the presence of NAT has changed. The drivers then need their whole state again.
  bool follow_address();
  // Adapts a service's load balancer entry for a node behind NAT, whose local address
  // (own_address()) differs from its advertised one. Tasks on this node are listed under the local
  // address. If another node advertises that same address, that node's tasks are dropped, because
  // the balancer would mistake them for local ones.
  std::optional<drivers::LbService> localized(std::optional<drivers::LbService> service) const;

 private:
  using NodeSet = NumberedSet<endpoints::NodeEntry, drivers::ClusterNode>;

  NodeSet node_set_for(drivers::NetworkDriver* driver, AgentDb& db);
  asio::awaitable<void> ask_for_key();

  NetworkDrivers drivers_;
  AgentDb& db_;
  std::function<model::Ipv4(model::Ipv4)> find_local_;
  std::function<void()> key_changed_;
  Balancers balancers_;
  endpoints::Table directory_;
  bool informed_ = false;  // take() was called
  bool guarded_ = false;
  bool key_due_ = true;
  drivers::NodeKey key_;
  std::vector<uint16_t> tunnel_ports_;  // of all networks, sorted
  uint16_t shared_port_ = 0;            // the overlays' port, also while there is no overlay
  model::NodeId self_;
  model::Ipv4 listed_;  // this node's address in the directory
  model::Ipv4 local_;
  model::Ipv4 seen_;
  bool behind_nat_ = false;
  NodeSet nodes_;  // of the overlay driver
  std::map<drivers::NetworkDriver*, NodeSet> other_nodes_;
  async::NameLocks locks_;
};

}  // namespace skep::agent
