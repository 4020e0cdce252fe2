// State shared by this node's cluster networks: the drivers, and the directory of networks and
// nodes.
//
// Call prepare() before every use of a driver. It picks up the currently chosen balancer and opens
// the tunnels to the cluster's nodes. Runs on the loop.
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
  // `scopes` lists the balancer's objects, on first use and after each restart.
  DataPlane(asio::any_io_executor loop, NetworkDrivers drivers, AgentDb& db,
            const AgentOptions& options, drivers::RestoreSource scopes);
  ~DataPlane();

  // Whether an overlay driver is configured. Without one the node has no cluster networks.
  bool configured() const { return drivers_.overlay != nullptr; }
  // Checks that both drivers are present. Errors: unavailable, naming the missing one.
  Status usable() const;
  // Errors: those of usable(), and the overlay driver's.
  asio::awaitable<Status> prepare();

  // Sends the nodes and their tunnels' ports to the overlay driver, if they have changed. It needs
  // them even without a network, to keep containers out of other nodes' tunnels. Does nothing while
  // the directory is empty, or without an overlay driver. Errors: the driver's.
  asio::awaitable<Status> guard_tunnels();
  // Whether guard_tunnels() has sent the nodes since startup.
  bool guarded() const { return guarded_; }
  // Removes the rules of guard_tunnels(), if the node is known to be in no cluster. Call it when no
  // task is left. A failure is logged.
  asio::awaitable<void> end_guard();

  // Require: configured().
  drivers::NetworkDriver& overlay() const { return *drivers_.overlay; }
  dns::Resolver& resolver() const { return *drivers_.resolver; }
  // The balancers of this node; null until prepare() has chosen one.
  Balancers* balancer() { return balancers_.chosen() ? &balancers_ : nullptr; }

  // Applies a directory change. `self` is this node.
  void take(const endpoints::Change& change, model::NodeId self);
  // Makes the next guard_tunnels() send all nodes, which the overlay driver may have forgotten.
  void resend_nodes() {
    nodes_.mark_all();
    mark_key();
  }
  // The next guard_tunnels() asks the driver for this node's key, and whether it can encrypt.
  void mark_key() { key_due_ = true; }
  // The driver's last answer about this node's key; empty before the first answer.
  const drivers::NodeKey& key() const { return key_; }
  // Adds the public key to the description. If the node can't encrypt although the ingress network
  // is encrypted, adds the reason instead.
  void describe_key(model::NodeDescription& node) const;
  // This node's address in encrypted networks. Unset until the managers have accepted its key.
  model::Ipv4 inner_address() const;
  // The encryption settings for creating an encrypted network. Errors: precondition, with the
  // reason, if the node can't encrypt; unavailable until the managers have accepted its key.
  Result<drivers::Encryption> encryption() const;
  const endpoints::Table& directory() const { return directory_; }
  model::NodeId self() const { return self_; }
  // Where the tunnels end on this node's interface. Behind NAT that isn't its address in the
  // directory (decision 0065). Unset if the directory has none.
  model::Ipv4 own_address() const { return local_; }
  // Sets the address from which the leader sees this node connect. The next follow_address() uses
  // it.
  void set_seen_address(model::Ipv4 address) { seen_ = address; }
  // Updates own_address(); call it after take(). Returns whether either address has changed, or
  // whether the node is behind NAT: the drivers then need everything again.
  bool follow_address();
  // Gives this node's backends own_address(). Omits those of another node that has this address,
  // since the balancer would take them for local.
  std::optional<drivers::LbService> localized(std::optional<drivers::LbService> service) const;

 private:
  asio::awaitable<void> ask_for_key();

  NetworkDrivers drivers_;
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
  NumberedSet<endpoints::NodeEntry, drivers::ClusterNode> nodes_;
  async::NameLocks locks_;
};

}  // namespace skep::agent
