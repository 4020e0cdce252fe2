// A coroutine that keeps this node's drivers in sync with the managers' list of services and tasks
// for one of the cluster's networks. Runs on the event loop.
//
// A network exists here while a sandbox uses it; `ingress` exists while any port is published.
// Each iteration ("round") creates what is missing and sends what has changed, first to the
// network's driver and then to the balancer. A failed round is retried with backoff. Of a network
// with the scope swarm, only the DNS resolver learns the services and tasks.
//
// A large update is applied to the in-memory table in parts, but reaches the drivers as a whole.
//
// After skepd restarts, nothing is sent until the managers respond, so the kernel and the DNS
// resolver keep their current state.
//
// A change of over 1 000 endpoints, and every change after it, reaches the resolver only once the
// drivers have finished their current work. A change of a service's ports, or of this node's
// host-mode ports, costs one pass over all published ports.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <optional>
#include <set>
#include <string>

#include "core/endpoints/removed_services.hpp"
#include "core/probes/withdrawals.hpp"
#include "daemon/agent/networks/cluster/data_plane.hpp"
#include "daemon/agent/networks/cluster/host_ports.hpp"
#include "daemon/agent/networks/cluster/reserved_ports.hpp"
#include "daemon/agent/networks/cluster/translate.hpp"
#include "daemon/agent/networks/local_network.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::agent {

// What all cluster networks of this node share. Owned by ClusterNetworks, which outlives its
// networks.
struct NetworkContext {
  asio::any_io_executor loop;
  const AgentOptions& options;
  AgentDb& db;
  DataPlane& plane;
  LocalNetwork& bridge;
  ReservedPorts& reserved;
  const HostPorts& host_ports;
};

class NetworkReconciler {
 public:
  NetworkReconciler(const NetworkContext& context, model::NetworkId id);
  NetworkReconciler(const NetworkReconciler&) = delete;
  NetworkReconciler& operator=(const NetworkReconciler&) = delete;

  // Keeps the drivers' state for this network up to date. Returns once close() has been called, no
  // container uses the network, and the network has been removed from this node.
  asio::awaitable<void> run();

  // Takes over the network's row from agent.db, after a restart of skepd.
  void adopt(StoredNetwork stored);
  // Applies a change to the network's services and tasks. DataPlane::directory() must be current.
  void take(const endpoints::Change& change);
  // Call when the list of nodes and networks has changed. Returns true if this network's encryption
  // was switched on or off: the network and its tasks must then be sent to the drivers again.
  bool follow_directory();
  // Called when the managers stop sending updates for this network. While containers still use the
  // network, it stays set up as of the last update.
  void close();
  // Stops sending new connections to the nodes and tasks in `losses`. Replaces the previous list.
  void withdraw(const probes::Losses& losses);
  void add_user(SandboxId sandbox);
  void remove_user(SandboxId sandbox);
  // Tells the ingress network that this sandbox's host-mode ports have changed.
  void host_ports_changed(SandboxId sandbox);
  // Triggers a reconciliation. Call it when state in the shared NetworkContext has changed.
  void wake();
  // Triggers a reconciliation that sends the network's full state to the drivers again.
  void resend();

  // Waits until all changes to this network so far have reached the drivers. Requires: the caller's
  // sandbox uses the network. Errors: unavailable, with the reason; precondition if the network is
  // encrypted and this node can't encrypt, or if a driver other than the overlay driver refuses it.
  asio::awaitable<Status> ready();
  // Fails with `precondition` if the service has a virtual IP, and the driver can't serve one.
  Status check_virtual_ip(model::ServiceId id) const;

  // Whether the managers have sent this network's settings since skepd started.
  bool described() const { return entry_.has_value(); }
  // Whether some changes passed to take() have yet to be applied to table().
  bool behind() const { return !backlog_.empty(); }
  // Whether changes are on their way to the drivers.
  bool busy() const { return wakes_served_ < wakes_; }
  // Waits up to `limit` for a reconciliation to end. This object may be destroyed by then.
  asio::awaitable<void> round_ended_within(std::chrono::nanoseconds limit) {
    return served_.changed_within(limit);
  }
  // The result of the last reconciliation.
  const Status& outcome() const { return outcome_; }

  bool encrypted() const { return entry_ && entry_->encrypted; }
  bool is_ingress() const;
  // Whether the network's driver is "overlay", and whether the network spans several hosts (global
  // scope). Each returns true until this node learns otherwise.
  bool is_overlay() const { return stored_.driver.empty(); }
  bool is_global() const { return !entry_ || entry_->scope == model::NetworkScope::global; }
  // Whether the load balancer serves this network. That requires a multi-host network whose driver
  // implements the ingress_tunnel call.
  bool is_balanced() const { return is_global() && !lacks_tunnel_; }
  // The network's driver. Errors: not_found, if this node doesn't have it.
  Result<drivers::NetworkDriver*> driver() const { return context_.plane.driver(stored_.driver); }
  // Whether the network should exist on this node.
  bool wanted() const;
  // Whether the drivers may have state for the network.
  bool present() const { return present_; }
  // The balancer's name for this network.
  std::string scope() const;
  const StoredNetwork& stored() const { return stored_; }
  const endpoints::Table& table() const { return table_; }
  // Returns the network's services and tasks as the managers sent them. Unlike table(), the result
  // doesn't reflect withdraw(), by which this node stops using tasks that it has found to be dead.
  endpoints::Table table_as_sent() const { return removed_.as_sent(withdrawals_.as_sent(table_)); }

 private:
  enum class Feed : uint8_t { awaited, open, closed };

  asio::awaitable<Status> reconcile();
  asio::awaitable<Status> create();
  asio::awaitable<Status> attach_balancer();
  asio::awaitable<Status> send_virtual_ips();
  asio::awaitable<Status> send();
  asio::awaitable<Status> remove();
  asio::awaitable<void> reserve_ports();
  void change_table(const endpoints::Change& change);
  void mark(const endpoints::Entry& entry);
  void mark_host_ports();
  void allow_inner_address(std::vector<std::string>& allow) const;
  void mark_former_owners();
  void apply_part(const endpoints::Change& part, const probes::Losses& losses);
  void apply_last_part(const endpoints::Change& part);
  asio::awaitable<void> catch_up();
  void send_names();
  void start_round();

  const NetworkContext& context_;
  StoredNetwork stored_;
  std::optional<endpoints::NetworkEntry> entry_;  // kept when the directory drops it
  Feed feed_ = Feed::awaited;
  endpoints::Table table_;
  std::deque<endpoints::Change> backlog_;  // changes not yet applied to table_
  endpoints::Subsets subsets_;
  std::set<model::IdBits> names_due_;         // records that the resolver still lacks
  std::set<model::ServiceId> former_owners_;  // services whose old tasks have other ports
  probes::Losses losses_;
  probes::Withdrawals withdrawals_;
  endpoints::RemovedServices removed_;
  std::set<SandboxId> users_;
  NumberedSet<endpoints::TaskEntry, drivers::Peer> peers_;
  NumberedSet<endpoints::ServiceEntry, drivers::VirtualIp> virtual_ips_;
  NumberedSet<endpoints::ServiceEntry, drivers::LbService> services_;
  std::set<model::Port> taken_;   // on this node, by its processes or as host-mode ports
  std::set<model::TaskId> gone_;  // backends whose flows are still to be cut
  Way way_ = Way::clear;          // of the last create, which may be behind `entry_`
  bool names_anew_ = false;       // the resolver next gets all names, not a delta
  bool ports_due_ = true;         // the ports to reserve may have changed
  bool has_host_ports_ = false;   // at the last reserve_ports(); the node's description lists some
  bool present_ = false;
  bool lacks_virtual_ips_ = false;  // the driver lacks ingress_tunnel or vips_apply
  bool created_ = false;            // by this skepd, in the running drivers
  bool lacks_tunnel_ = false;       // the driver has no ingress_tunnel
  uint64_t wakes_ = 0;
  uint64_t wakes_served_ = 0;  // wakes before the start of the last finished round
  Status outcome_;             // the result of the last finished reconciliation
  async::Signal woken_;
  async::Signal served_;
};

}  // namespace skep::agent
