// The network side of this node's tasks: a namespace each, a list of endpoints in it, and names.
//
// A task's first endpoint is on the node's bridge (eth0, with the default route), followed by one
// per overlay (eth1, ...). Their ids are derived from the task, so the list can be stored before
// anything exists, and release() works after a crash at any step. Every step is idempotent.
//
// A task on the host network has one endpoint too, but no driver knows it, and its namespace is the
// node's.
//
// A task on internal networks only has its eth0 too, so that a port can be published at any time.
// That endpoint is confined: it passes replies and nothing else.
//
// A plain container counts as a task here; plain_networks.cpp has what differs.
//
// Attached tasks are reattached after skepd or a driver restarts. This leaves correct kernel state
// unchanged, and registers the tasks with the drivers and the resolver. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "core/model/attachments.hpp"
#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/networks/cluster_networks.hpp"
#include "daemon/agent/networks/network_namespace.hpp"
#include "daemon/agent/networks/networks.hpp"
#include "daemon/agent/networks/overlay_guests.hpp"
#include "daemon/agent/networks/user_bridges.hpp"
#include "daemon/base/async/signal.hpp"

namespace skep::agent {

// The address of a container's host name; empty without a network. Programs advertise it
// to their peers, so it is on the first network that the user chose.
std::string own_address(const model::TaskSpec& spec, const std::vector<StoredEndpoint>& endpoints);

class TaskNetworks final : public Networks {
 public:
  using Endpoints = std::vector<StoredEndpoint>;

  // All references must outlive this object, and it must outlive the coroutines of `background`.
  TaskNetworks(boost::asio::any_io_executor loop, const AgentOptions& options, AgentDb& db,
               NetworkDrivers drivers, async::CoroutineGroup& background);

  // Restores the drivers with the tasks of agent.db. Unless `all_known`, the database may have lost some,
  // and nothing is removed before adopt_existing(). Errors: the database's.
  boost::asio::awaitable<Status> start(const std::vector<StoredTask>& tasks, bool all_known);
  // After a start without `all_known`, adopts these tasks' existing resources and has all others
  // removed.
  boost::asio::awaitable<void> adopt_existing(std::vector<AssignedTask> tasks);
  void take(const NetworkChanges& news);
  // The node is in no cluster, until the next take().
  void take_nothing();
  // Waits until the cluster's networks are gone. Errors: unavailable after `limit`.
  boost::asio::awaitable<Status> cluster_removed(std::chrono::nanoseconds limit);
  // Removes the namespaces and bridge endpoints that belong to no task.
  boost::asio::awaitable<void> sweep();
  // See Agent::swap_balancer().
  boost::asio::awaitable<Status> swap_balancer();

  // Reserves the task's endpoints, unless it already has some, and returns them. The caller stores
  // them before open() and must eventually call release().
  Endpoints reserve(const AssignedTask& task);
  // Whether the task has a reservation.
  bool knows(model::TaskId task) const { return tasks_.contains(task); }
  // Makes attach() serve 127.0.0.11 even if the task has no overlay. Requires: reserve(), and
  // has_resolver() for such a task. Errors: internal.
  Status use_resolver(model::TaskId task);
  // Creates the task's namespace, at namespace_path(). It forwards only if the spec says so.
  boost::asio::awaitable<Status> open(model::TaskId task);
  std::string namespace_path(model::TaskId task) const { return namespaces_.path(task.str()); }
  // Adds all interfaces. Returns the endpoints with addresses and handles. Requires: reserve() and
  // open(). Errors: the drivers'; unavailable while a network isn't ready.
  boost::asio::awaitable<Result<Endpoints>> attach(model::TaskId task);
  // Makes the task's host-mode ports lead to it, and returns them with their numbers. Requires:
  // attach(). Errors: those of ClusterNetworks::open_host_ports(); conflict if a range is full.
  boost::asio::awaitable<Result<HostPorts::List>> open_host_ports(model::TaskId task,
                                                                  PortRanges ranges = PortRanges());
  // Has sockets reserve the host-mode ports whose numbers the spec gives, until free_ports().
  // Neither waits, and both are independent of reserve() and release().
  void keep_ports(const AssignedTask& task);
  void free_ports(model::TaskId task);
  // Removes the endpoints and the namespace. Errors: the drivers'; then call it again.
  boost::asio::awaitable<Status> release(model::TaskId task);

  // Gives an attached plain container the networks of `spec`. Returns its endpoints. Errors: as
  // attach(); it then has the networks that it had.
  boost::asio::awaitable<Result<Endpoints>> change_plain(model::TaskId id, model::TaskSpec spec);
  // Changes a plain container's name in DNS, if it has a reservation. Errors: invalid.
  Status rename_plain(model::TaskId id, const std::string& name);
  // `changed` gets the id of a plain container whose endpoints have changed without a request.
  void watch_plain(std::function<void(const std::string&)> changed) {
    plain_changed_ = std::move(changed);
  }
  // Requires: knows().
  const Endpoints& endpoints_of(model::TaskId task) const { return tasks_.at(task).endpoints; }
  // As `docker inspect` shows a plain container's networks. It has no `endpoints` unless it runs.
  std::vector<ContainerNetwork> shown_plain(const PlainName& plain, const model::TaskSpec& spec,
                                            const Endpoints& endpoints) const;

  // Sets `ports_in_use` and `plain_ports`.
  void describe_ports(model::NodeDescription& node) const;

  // Whether this node can answer at 127.0.0.11.
  bool has_resolver() const { return cluster_.plane().configured(); }
  bool empty() const { return tasks_.empty(); }
  // Repairs drift by recreating the bridge and rejoining all tasks. Errors: the last driver error.
  boost::asio::awaitable<Status> repair_bridge();
  // Repairs drift by reattaching the tasks of these overlays and user-defined bridges (ids).
  // Errors: the last driver error.
  boost::asio::awaitable<Status> rejoin(std::set<std::string> overlays);

  // Whether the task listens on the targets of all its published TCP ports. One is enough if there
  // are more than kAwaitedTargetsMax: such a program, an FTP server say, opens them on demand.
  static constexpr size_t kAwaitedTargetsMax = 16;
  enum class Listens : uint8_t { on_none, on_some, enough };
  boost::asio::awaitable<Result<Listens>> listens(model::Task task);
  // Whether a TCP socket of the task has data left for a peer that answers. The kernel goes on
  // sending it after the process has exited. Errors: internal.
  boost::asio::awaitable<Result<bool>> is_sending(model::TaskId task);
  // Whether balancers or DNS names point to this task.
  bool is_backend(const model::Task& task) const;
  // Whether the task is being removed together with its service.
  bool lost_its_service(const model::Task& task) const;
  // For TaskStatus::local_address.
  static model::Ipv4 local_address(const Endpoints& endpoints);
  // As `docker inspect` shows them.
  std::vector<ContainerNetwork> shown(const Endpoints& endpoints) const;

  std::vector<Local> local_networks() const override;
  boost::asio::awaitable<Result<std::string>> create_bridge(model::NetworkSpec spec) override;
  boost::asio::awaitable<Status> remove_bridge(std::string id) override;
  std::vector<model::Network> cluster_networks() const override { return cluster_.list(); }
  bool supports_overlays() const override { return cluster_.plane().usable().has_value(); }

  LocalNetwork& bridge() { return bridge_; }
  UserBridges& user_bridges() { return user_bridges_; }
  OverlayGuests& guests() { return guests_; }
  ClusterNetworks& cluster() { return cluster_; }

 private:
  struct Reservation {
    Endpoints endpoints;
    dns::Client client;
    std::shared_ptr<const model::TaskSpec> spec;
    std::vector<model::TaskInterface> interfaces;  // one for each endpoint
    bool attached = false;  // all interfaces were added, by this skepd or an earlier one
    std::optional<PlainName> plain{};

    bool on_host() const;
  };

  std::filesystem::path resolver_mark(const std::string& task) const;
  Status mark_resolver(model::TaskId task) const;
  bool uses_resolver(const Reservation& task) const;
  Reservation& add_reservation(const AssignedTask& task, Endpoints endpoints);
  boost::asio::awaitable<Status> attach_overlays(Reservation& task);
  boost::asio::awaitable<Status> detach_overlay(StoredEndpoint endpoint, std::string netns);
  boost::asio::awaitable<void> keep_attached();
  boost::asio::awaitable<Status> attach_all_again();
  using Step = std::function<boost::asio::awaitable<Status>(Reservation&)>;
  boost::asio::awaitable<Status> each_attached(Step step);
  static drivers::JoinRequest bridge_join(const Reservation& task);
  LocalNetwork::KnownEndpoints bridge_endpoints() const;
  LocalNetwork::KnownEndpoints overlay_endpoints() const;
  void driver_started();

  static StoredEndpoint planned_on(const std::string& network, model::TaskId task);
  // Removes the endpoint at this place of the list, which isn't the first.
  boost::asio::awaitable<Status> drop_endpoint(model::TaskId id, size_t number);
  std::string name_of(const std::string& network) const;
  // Derives the rest of the reservation from its spec and its endpoints.
  void describe_plain(model::TaskId id, Reservation& task);
  // Tells the resolver and the leader the names and addresses that it has.
  void announce_plain(const Reservation& task);
  static model::OverlayGuest guest_of(const Reservation& task, const StoredEndpoint& endpoint);
  void name_on_bridge(const Reservation& task, const StoredEndpoint& endpoint);
  boost::asio::awaitable<Status> join_user_bridge(Reservation& task, size_t number);
  boost::asio::awaitable<Status> claim_address(Reservation& task, size_t number);
  boost::asio::awaitable<Status> attach_plain_again(Reservation& task);
  boost::asio::awaitable<Status> reshape(model::TaskId id,
                                         std::shared_ptr<const model::TaskSpec> wanted);
  // Refuses ports that are taken. Only a task waits, and only for the port of another task.
  boost::asio::awaitable<Status> check_ports(model::TaskId id, ports::Taken taken);
  // Gives each of `ports` that has a range the first number of it that is free.
  Status choose_in_ranges(const PortRanges& ranges, std::set<model::Port> listening,
                          HostPorts::List& ports);
  bool has_plain_ports() const;
  // Outside a cluster: stands in for the managers' feed, while a plain container has ports.
  void send_lone_news();

  const AgentOptions& options_;
  async::CoroutineGroup& background_;
  NetworkNamespaces namespaces_;
  LocalNetwork bridge_;
  UserBridges user_bridges_;
  ClusterNetworks cluster_;
  OverlayGuests guests_;
  std::map<model::TaskId, Reservation> tasks_;
  std::set<model::TaskId> plain_keepers_;  // the plain containers that keep ports
  async::NameLocks locks_;                 // by task: one change at a time
  bool all_known_ = false;                 // tasks_ has every task with local resources
  std::function<void(const std::string&)> plain_changed_;
  bool alone_ = false;  // the node is known to be in no cluster
  bool attach_again_ = true;
  async::Signal changed_;
};

}  // namespace skep::agent
