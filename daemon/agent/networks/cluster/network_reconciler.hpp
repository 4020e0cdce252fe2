// One network of the cluster on this node: a coroutine that reconciles the drivers with its topic.
//
// An overlay exists here while a sandbox uses it; `ingress` exists while any port is published.
// Each round creates what is missing and sends what has changed, peers before backends. A round
// that fails is repeated with a growing delay.
//
// A large change reaches the table in parts, at the start of a round. The drivers see it as a
// whole.
//
// After skepd restarts, the topic is unknown until the managers respond. Nothing is sent until
// then, so the kernel and the resolver keep their current state. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <optional>
#include <set>
#include <string>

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

  // Returns once the topic is closed, no sandbox uses the network, and its local state is removed.
  asio::awaitable<void> run();

  // Adopts a row left by a previous skepd.
  void adopt(StoredNetwork stored);
  // Applies a change to the network's topic. The directory must be up to date.
  void take(const endpoints::Change& change);
  // Starts a round after a change of the directory. Returns whether encryption was switched on or
  // off: the drivers then need the network again, and its tasks.
  bool follow_directory();
  // Called when the managers stop sending the topic. Sandboxes that still use the network keep its
  // last state.
  void close();
  // Takes these tasks out of service, and puts all others back.
  void withdraw(const probes::Losses& losses);
  void add_user(SandboxId sandbox);
  void remove_user(SandboxId sandbox);
  // For `ingress`: the context's host ports have changed for this sandbox.
  void host_ports_changed(SandboxId sandbox);
  // Starts a round, because something that all networks share has changed.
  void wake();
  // Starts a round that sends everything to the drivers again.
  void resend();

  // Waits until all changes so far have reached the drivers. Requires: the caller's sandbox uses
  // the network. Errors: unavailable, with the reason; precondition if it is encrypted and this
  // node can't encrypt.
  asio::awaitable<Status> ready();

  // Whether the managers have described the network since startup.
  bool described() const { return entry_.has_value(); }
  // Whether table() still lacks some of what take() got.
  bool behind() const { return !backlog_.empty(); }
  // Whether changes are on their way to the drivers.
  bool busy() const { return wakes_served_ < wakes_; }
  // Waits for the end of a round. The network may be gone afterwards.
  asio::awaitable<void> round_ended_within(std::chrono::nanoseconds limit) {
    return served_.changed_within(limit);
  }
  // The result of the last round.
  const Status& outcome() const { return outcome_; }

  bool encrypted() const { return entry_ && entry_->encrypted; }
  bool is_ingress() const;
  // Whether the network should exist on this node.
  bool wanted() const;
  // Whether the drivers may have state for the network.
  bool present() const { return present_; }
  // The balancer's name for this network.
  std::string scope() const;
  const StoredNetwork& stored() const { return stored_; }
  const endpoints::Table& table() const { return table_; }
  // A copy of table() without the effect of withdraw().
  endpoints::Table table_as_sent() const { return withdrawals_.as_sent(table_); }

 private:
  enum class Feed : uint8_t { awaited, open, closed };

  asio::awaitable<Status> reconcile();
  asio::awaitable<Status> create();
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
  std::deque<endpoints::Change> backlog_;  // the parts that the table still lacks
  endpoints::Subsets subsets_;
  std::set<model::IdBits> names_due_;         // records that the resolver still lacks
  std::set<model::ServiceId> former_owners_;  // services whose old tasks have other ports
  probes::Losses losses_;
  probes::Withdrawals withdrawals_;
  std::set<SandboxId> users_;
  NumberedSet<endpoints::TaskEntry, drivers::Peer> peers_;
  NumberedSet<endpoints::ServiceEntry, drivers::VirtualIp> virtual_ips_;
  NumberedSet<endpoints::ServiceEntry, drivers::LbService> services_;
  std::set<model::Port> taken_;   // on this node, by its processes or as host-mode ports
  std::set<model::TaskId> gone_;  // backends whose flows are still to be cut
  Way way_ = Way::clear;          // of the last create, which may be behind `entry_`
  bool names_anew_ = false;       // the next change of names is a full one
  bool ports_due_ = true;         // the ports to reserve may have changed
  bool has_host_ports_ = false;   // at the last reserve_ports(); the node's description lists some
  bool present_ = false;
  bool created_ = false;  // by this skepd, in the running drivers
  uint64_t wakes_ = 0;
  uint64_t wakes_served_ = 0;  // wakes before the start of the last finished round
  Status outcome_;             // of that round
  async::Signal woken_;
  async::Signal served_;
};

}  // namespace skep::agent
