// Manages the overlays and the ingress network on this node: passes the managers' updates to one
// NetworkReconciler per network, and restores the network drivers' state after a restart.
//
// A network has a reconciler while the managers send updates for it, a sandbox uses it, or a driver
// still has state for it. A node without an overlay driver keeps only the directory, which is the
// list of the cluster's nodes and networks. Runs on the event loop.
//
// After the node has joined a cluster, new tasks wait until the overlay driver guards the tunnels.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>
#include <set>
#include <vector>

#include "daemon/agent/networks/cluster/network_reconciler.hpp"
#include "daemon/agent/networks/cluster/tunnel_probes.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::agent {

class ClusterNetworks {
 public:
  struct Callbacks {
    // Returns the endpoints that this node's containers have on overlay networks.
    std::function<LocalNetwork::KnownEndpoints()> endpoints;
    // Called when the containers' network namespaces must be registered with the drivers again:
    // after a driver has started, or when the first network update from the managers has arrived.
    std::function<void()> reattach;
  };

  // All references must outlive this object, and it must outlive the coroutines of `background`.
  ClusterNetworks(asio::any_io_executor loop, const AgentOptions& options, AgentDb& db,
                  NetworkDrivers drivers, LocalNetwork& bridge, async::CoroutineGroup& background,
                  Callbacks callbacks);

  // Tells the drivers which networks exist according to agent.db, and starts the coroutines that
  // keep each network up to date. Call once, after the existing containers have been registered as
  // users of their networks. Fails on a database error.
  asio::awaitable<Status> start();
  // Tells the drivers that all endpoints have been restored, so that they may remove any others as
  // orphans. Call it if some endpoints weren't known yet at start().
  asio::awaitable<void> end_restore();

  // Resends every network to the drivers in full and waits for completion. One call at a time.
  // Errors: unavailable, with the reason.
  asio::awaitable<Status> send_all_again();

  // Sends all nodes to the overlay driver again, so that it rewrites its firewall. Doesn't wait.
  void resend_nodes();
  // Sends the drivers all nodes, networks and endpoints again, in the background.
  void resend();

  void take(const NetworkChanges& changes);
  // Loads the last known nodes, networks and services from disk, so that host-mode ports can open
  // before a manager has answered.
  void use_stored_directory();
  // Whether the overlay driver has ever received the list of this cluster's nodes. Once it has that
  // list, it protects the overlays' UDP ports with firewall rules. That protection survives
  // restarts and reboots.
  bool was_guarded() const { return plane_.guarded() || !directory_row_.handle.empty(); }
  // Whether any network update has arrived through take() since skepd started.
  bool informed() const { return informed_; }

  // Finds or creates the object that keeps network `id` set up on this node. The reference stays
  // valid while a container uses the network. Requires: plane().configured().
  NetworkReconciler& network(model::NetworkId id);
  const std::map<model::NetworkId, NetworkReconciler>& all() const { return networks_; }
  DataPlane& plane() { return plane_; }
  const DataPlane& plane() const { return plane_; }
  TunnelProbes& probes() { return probes_; }

  // The last known list of the cluster's networks.
  std::vector<model::Network> list() const;
  // A network's name, or its id while that isn't known.
  std::string name_of(model::NetworkId id) const;
  // The published ports that lead to this task.
  std::vector<model::PortConfig> ports_of(const model::Task& task) const;
  // Whether balancers or DNS names point to this task.
  bool is_backend(const model::Task& task) const;
  // Whether the list of published ports is incomplete: ports were published before skepd restarted
  // and the managers haven't resent them yet, or a large change is still being applied.
  bool awaits_ports() const;
  const ReservedPorts& reserved() const { return reserved_; }
  // The ports that services publish on all nodes.
  std::set<model::Port> ingress_ports() const;
  // Waits while a large change of the published ports is being applied. Errors: unavailable, after
  // 10 s.
  asio::awaitable<Status> await_ingress_ports();
  // This node's host-mode ports. After changing them, notify ingress(), which publishes them.
  HostPorts& host_ports() { return host_ports_; }
  // The ingress network; null until the managers have sent its state.
  NetworkReconciler* ingress() { return ingress_ ? &networks_.at(ingress_) : nullptr; }
  void wake_ingress() {
    if (ingress_) ingress()->wake();
  }

  // Waits until all cluster networks except `kept` have been removed from this node. Errors:
  // unavailable if that takes longer than `limit`.
  asio::awaitable<Status> all_removed(std::chrono::nanoseconds limit, model::NetworkId kept);

  bool alone = false;  // the node is known to be in no cluster

 private:
  asio::awaitable<void> run(model::NetworkId id);
  asio::awaitable<void> reserve_after_reboot();
  asio::awaitable<void> keep_tunnels_guarded();
  asio::awaitable<void> watch_local_address();
  drivers::RestorePlan overlay_plan();
  drivers::RestorePlan balancer_plan();
  void store_directory();
  void wake_guard();

  async::CoroutineGroup& background_;
  Callbacks callbacks_;
  ReservedPorts reserved_;
  HostPorts host_ports_;
  DataPlane plane_;
  NetworkContext context_;
  std::map<model::NetworkId, NetworkReconciler> networks_;
  TunnelProbes probes_{context_, networks_};
  model::NetworkId ingress_;  // the current cluster's; unset until its topic arrives
  // The last known list of nodes and networks, stored in agent.db as a fake network. `name` is this
  // node's id, and `handle` is the encoded list in base64. Both may be empty.
  StoredNetwork directory_row_{.id = "last-directory"};
  bool directory_changed_ = false;  // since it was stored
  base::MonoTime next_large_store_;
  bool started_ = false;
  bool informed_ = false;
  bool guard_due_ = true;
  async::Signal guard_woken_;
  async::Signal removed_;
};

}  // namespace skep::agent
