// Creates, updates and removes one of the cluster's networks in this node's drivers. The
// network's row in agent.db is written before a driver creates anything, and removed last. The
// ingress network's row also stores the reserved published ports, in its `options` field.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/cluster/network_reconciler.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "core/rules/allowed_clients.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/networks/cluster/served_ports.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/backoff.hpp"

namespace skep::agent {

// The most DNS records in one update of the resolver. Processing this many takes about 10 ms, both
// in skepd and in the resolver process, skep-dns.
constexpr size_t kRecordsPerChange = 500;
// A large network update is applied in parts of this many entries, each taking about 10 ms.
constexpr size_t kEntriesPerPart = 1'000;

NetworkReconciler::NetworkReconciler(const NetworkContext& context, model::NetworkId id)
    : context_(context),
      stored_{.id = id.str()},
      peers_(
          table_, context_.db,
          [this](const auto& task) { return peer_of(task, context_.plane.self(), way_); },
          [this](auto change) {
            return driver().value()->peers_apply(stored_.id, std::move(change));
          }),
      virtual_ips_(table_, context_.db, &virtual_ip_of,
                   [this](auto change) {
                     return driver().value()->vips_apply(stored_.id, std::move(change));
                   }),
      services_(
          table_, context_.db,
          [this](const auto& service) {
            const drivers::BalancerDriver* balancer = context_.plane.balancers().chosen();
            const Reach reach{context_.plane.self(),
                              is_ingress() && balancer && balancer->has_private_tunnel};
            return context_.plane.localized(
                balanced_service(service, table_, taken_, way_, &subsets_.of(service.id), reach));
          },
          [this](auto change) {
            if (is_ingress()) {
              save_served_ports(context_.options.run_dir, change, table_);
              for (auto& service : change.upsert) {
                context_.reserved.add_exceptions(service);
                allow_inner_address(service.allow);
              }
            }
            return context_.plane.balancer()->apply(scope(), std::move(change));
          }),
      woken_(context_.loop),
      served_(context_.loop) {}

// On a node the ingress network is always named kIngressScope, whatever the user calls it. No other
// network may have that name.
bool NetworkReconciler::is_ingress() const {
  return stored_.name == drivers::kIngressScope;
}

std::string NetworkReconciler::scope() const {
  return is_ingress() ? drivers::kIngressScope : stored_.id;
}

bool NetworkReconciler::wanted() const {
  if (!is_ingress()) return !users_.empty();
  return feed_ == Feed::awaited ||
         (feed_ == Feed::open && (!table_.empty() || behind() || !context_.host_ports.empty()));
}

void NetworkReconciler::adopt(StoredNetwork stored) {
  stored_ = std::move(stored);
  present_ = true;
}

void NetworkReconciler::take(const endpoints::Change& change) {
  const auto* entry = context_.plane.directory().find<endpoints::NetworkEntry>(change.topic.bits);
  if (entry && !entry_) {
    entry_ = *entry;
    stored_.name = entry->ingress ? drivers::kIngressScope : entry->spec.name;
    if (entry->spec.driver != model::kOverlayDriver) stored_.driver = entry->spec.driver;
  }
  feed_ = Feed::open;
  change_table(change);
}

void NetworkReconciler::withdraw(const probes::Losses& losses) {
  if (losses == losses_) return;
  losses_ = losses;
  if (!table_.empty()) change_table(endpoints::Change());
}

void NetworkReconciler::change_table(const endpoints::Change& change) {
  start_round();
  // Split a large change into parts. A full replacement of a non-empty table can't be split,
  // because only the complete list tells which entries to remove.
  const bool whole = change.upsert.size() + change.remove.size() <= kEntriesPerPart ||
                     (change.full && (behind() || !table_.empty()));
  if (whole) return behind() ? backlog_.push_back(change) : apply_last_part(change);
  backlog_.push_back({.full = change.full});
  size_t entries = 0;
  const auto part = [&]() -> endpoints::Change& {
    return entries++ % kEntriesPerPart == 0 ? backlog_.emplace_back() : backlog_.back();
  };
  for (const model::IdBits key : change.remove) part().remove.push_back(key);
  for (const endpoints::Entry& entry : change.upsert) part().upsert.push_back(entry);
}

void NetworkReconciler::apply_part(const endpoints::Change& part, const probes::Losses& losses) {
  if (table_.empty()) names_anew_ = true;
  const uint64_t ports_version = table_.ports_version();
  std::vector<endpoints::Entry> touched = withdrawals_.apply(table_, part, losses);
  removed_.follow(table_, touched);
  for (const endpoints::Entry& one : touched) mark(one);
  subsets_.follow(table_, touched, context_.plane.self());
  if (!is_ingress()) {
    names_due_.merge(affected_records(table_, touched));
  } else if (ports_version != table_.ports_version()) {
    mark_former_owners();
    ports_due_ = true;
  }
}

void NetworkReconciler::apply_last_part(const endpoints::Change& part) {
  apply_part(part, losses_);
  for (const model::ServiceId id : subsets_.settle(table_)) services_.mark(id.bits);
  if (!is_ingress()) send_names();
}

asio::awaitable<void> NetworkReconciler::catch_up() {
  while (behind() || !names_due_.empty()) {
    co_await asio::post(context_.loop, asio::use_awaitable);
    if (!behind()) {
      send_names();
      continue;
    }
    const endpoints::Change part = std::move(backlog_.front());
    backlog_.pop_front();
    behind() ? apply_part(part, probes::Losses()) : apply_last_part(part);
  }
}

// Sends one batch of changed names to the resolver. catch_up() sends the rest.
void NetworkReconciler::send_names() {
  dns::ZoneChange names{stored_.id, stored_.name, std::exchange(names_anew_, false)};
  for (size_t count = 0; count < kRecordsPerChange && !names_due_.empty(); ++count) {
    add_record(names, table_, names_due_.extract(names_due_.begin()).value());
    if (!names.upsert.empty()) count += names.upsert.back().names.size() / 8;  // for many aliases
  }
  names.more = !names_due_.empty();
  context_.plane.resolver().change(std::move(names));
}

bool NetworkReconciler::follow_directory() {
  start_round();
  if (!entry_) return false;
  const auto* entry = context_.plane.directory().find<endpoints::NetworkEntry>(entry_->id.bits);
  return entry && std::exchange(entry_->encrypted, entry->encrypted) != entry->encrypted;
}

// `entry` is a task or service that has changed. Marks what the drivers know of it (peer address,
// virtual IP or balancer entry) for the next send(). `subsets_` holds the tasks to which this node
// balances traffic. Call this before subsets_.settle(), because afterwards `subsets_` no longer
// shows whether a removed task was one of them.
void NetworkReconciler::mark(const endpoints::Entry& entry) {
  if (!is_global()) return;
  const model::IdBits key = endpoints::key_of(entry);
  const auto* task = std::get_if<endpoints::TaskEntry>(&entry);
  if (!task) {
    virtual_ips_.mark(key);
    services_.mark(key);
    return;
  }
  peers_.mark(key);
  if (table_.find<endpoints::TaskEntry>(key)) {
    gone_.erase(task->id);
  } else if (present_ && subsets_.of(task->service).contains(task->id)) {
    gone_.insert(task->id);
  }
}

// After an update removes a published port, the service's old tasks keep serving that port, except
// while another service publishes it. So when any published port changes, this marks the services
// with such old tasks to be sent to the load balancer again.
void NetworkReconciler::mark_former_owners() {
  for (const model::ServiceId id : std::exchange(former_owners_, {})) services_.mark(id.bits);
  for (const auto& [id, tasks] : table_.by_service()) {
    if (tasks.own_ports.empty()) continue;
    former_owners_.insert(id);
    services_.mark(id.bits);
  }
}

// Recomputes the balancer's entries for this node's host-mode ports.
//
// The node doesn't serve an ingress port while its number is taken (`taken_`), by another process
// or by a host-mode port. The latter happens while a service is updated from one mode to the other.
// So a service whose port became taken or free is marked, to be sent to the balancer again.
void NetworkReconciler::mark_host_ports() {
  const std::set<model::Port> before = std::exchange(taken_, context_.host_ports.ports());
  const std::set<model::Port> closed = context_.reserved.closed();
  taken_.insert(closed.begin(), closed.end());
  for (const auto* service : table_.all<endpoints::ServiceEntry>()) {
    for (const model::PortConfig& port : published_ports(*service, table_)) {
      if (before.contains(port.on_node()) != taken_.contains(port.on_node()))
        services_.mark(service->id.bits);
    }
  }
  const model::Ipv4 own =
      way_ == Way::encrypted ? context_.plane.inner_address() : context_.plane.own_address();
  std::map<std::string, drivers::LbService> services;
  for (const auto& one : context_.host_ports.services(own, closed)) services[one.service] = one;
  services_.set_own(std::move(services));
}

// Adds this node's address inside WireGuard to the allowed clients, if its ordinary address is
// allowed. Users list the ordinary one, but on an encrypted network the balancer sees the inner
// one.
void NetworkReconciler::allow_inner_address(std::vector<std::string>& allow) const {
  if (way_ != Way::encrypted || allow.empty()) return;
  if (model::is_allowed(allow, context_.plane.own_address()))
    allow.push_back(context_.plane.inner_address().str() + "/32");
}

void NetworkReconciler::host_ports_changed(SandboxId sandbox) {
  mark_host_ports();
  if (present_ && !context_.host_ports.knows(sandbox)) gone_.insert(model::TaskId{sandbox.bits});
  wake();
}

void NetworkReconciler::close() {
  if (std::exchange(feed_, Feed::closed) != Feed::closed) wake();
}

// Records that the container `sandbox` uses this network. Also sets `present_`, which means that
// the drivers may have state for the network. That ensures that the state is eventually cleaned up,
// even if agent.db has lost its record of the network.
void NetworkReconciler::add_user(SandboxId sandbox) {
  users_.insert(sandbox);
  present_ = true;
  wake();
}

void NetworkReconciler::remove_user(SandboxId sandbox) {
  users_.erase(sandbox);
  wake();
}

void NetworkReconciler::wake() {
  ports_due_ = true;
  start_round();
}

void NetworkReconciler::start_round() {
  ++wakes_;
  woken_.notify();
}

void NetworkReconciler::resend() {
  created_ = false;
  wake();
}

asio::awaitable<Status> NetworkReconciler::ready() {
  if (!entry_) {
    co_return fail(ErrorKind::unavailable,
                   "waiting for the managers to describe network " + stored_.id);
  }
  if (!outcome_) wake();
  const uint64_t wakes = wakes_;
  while (wakes_served_ < wakes) co_await served_.changed();
  if (outcome_) co_return Status();
  const bool unable = is_overlay() ? encrypted() && !context_.plane.key().encryption_error.empty()
                                   : !is_temporary(outcome_.error().kind);
  co_return fail(unable ? ErrorKind::precondition : ErrorKind::unavailable,
                 "network " + stored_.name + ": " + outcome_.error().message);
}

asio::awaitable<void> NetworkReconciler::run() {
  Backoff backoff(context_.options.retry_first, context_.options.retry_max);
  while (true) {
    const uint64_t wakes = wakes_;
    Status outcome = co_await reconcile();
    if (!outcome && (outcome_ || outcome_.error().message != outcome.error().message)) {
      base::log_warning("agent", "network " + stored_.name + ": " + outcome.error().message);
    }
    outcome_ = std::move(outcome);
    wakes_served_ = wakes;
    served_.notify();
    if (!outcome_) created_ = false;
    if (wakes != wakes_) continue;
    if (feed_ == Feed::closed && users_.empty() && !present_) break;
    if (outcome_) {
      backoff.reset();
      if (is_ingress() && !context_.reserved.settled()) {
        co_await woken_.changed_within(ReservedPorts::kLookPeriod);
      } else {
        co_await woken_.changed();
      }
    } else {
      co_await woken_.changed_within(backoff.next());
    }
  }
  context_.plane.resolver().remove_zone(stored_.id);
}

asio::awaitable<Status> NetworkReconciler::reconcile() {
  co_await catch_up();
  if (!wanted()) {
    if (present_) SKEP_CO_TRY(co_await remove());
    if (is_ingress()) co_await reserve_ports();
    co_return Status();
  }
  if (!entry_ || context_.plane.directory().empty()) co_return Status();
  SKEP_CO_TRY_ASSIGN(drivers::NetworkDriver * own, driver());
  if (!is_global()) {
    if (!std::exchange(created_, true)) SKEP_CO_TRY(co_await create());
    co_return Status();
  }
  SKEP_CO_TRY(co_await context_.plane.prepare());
  if (!is_overlay()) {
    const auto which = created_ ? DataPlane::Nodes::changed : DataPlane::Nodes::all;
    SKEP_CO_TRY(co_await context_.plane.send_nodes(own, which));
  }
  if (context_.plane.directory().empty()) co_return Status();  // the node has left meanwhile
  if (!std::exchange(created_, true)) SKEP_CO_TRY(co_await create());
  if (is_ingress() && (ports_due_ || !context_.reserved.settled())) co_await reserve_ports();
  co_return co_await send();
}

asio::awaitable<void> NetworkReconciler::reserve_ports() {
  ports_due_ = false;
  ports::WantedPorts all;
  if (wanted()) {
    all = context_.host_ports.to_reserve();
    all.merge(wanted_ports(table_));
  }
  // Keep the ports of containers that are meant to run reserved, even if this ingress network is
  // being removed. The ingress network that replaces it will publish the standalone containers'
  // ports again.
  all.merge(context_.host_ports.kept());
  const bool yields_changed = co_await context_.reserved.reserve(std::move(all));
  model::Labels ports = context_.reserved.to_store();
  if (present_ && ports != stored_.options) {
    stored_.options = std::move(ports);
    warn_on_error(context_.db.put(stored_), "storing the reserved ports");
  }
  if (yields_changed) {
    services_.mark_all();
    mark_host_ports();
  }
  const bool had_host_ports = std::exchange(has_host_ports_, !context_.host_ports.empty());
  if (yields_changed || had_host_ports || has_host_ports_) context_.options.description_changed();
}

asio::awaitable<Status> NetworkReconciler::create() {
  const model::Ipv4 local = context_.plane.own_address();
  if (!local && is_global()) {
    co_return fail(ErrorKind::unimplemented,
                   "not implemented yet: tunnels of a node that has joined by an IPv6 address; "
                   "join the node by an IPv4 address");
  }
  drivers::CreateNetwork request = network_request(*entry_, local);
  if (encrypted()) {
    SKEP_CO_TRY_ASSIGN(request.encryption, context_.plane.encryption());
  }
  way_ = encrypted() ? Way::encrypted : Way::clear;
  peers_.mark_all();
  virtual_ips_.mark_all();
  services_.mark_all();
  if (is_ingress()) {
    mark_host_ports();
    context_.reserved.forget();
    ports_due_ = true;
  }
  present_ = true;
  // Record a new network in agent.db before the driver creates it. Skip that write for a network
  // that is already recorded, so that it can still be set up when the disk is full.
  if (stored_.handle.empty())
    SKEP_CO_TRY(co_await context_.db.disk().confirm(context_.db.put(stored_)));
  drivers::NetworkDriver& own = *driver().value();
  SKEP_CO_TRY_ASSIGN(const drivers::CreatedNetwork made, co_await own.create(std::move(request)));
  if (stored_.handle != made.handle || stored_.maker != own.identity()) {
    stored_.handle = made.handle;
    stored_.maker = own.identity();
    SKEP_CO_TRY(context_.db.put(stored_));
  }
  if (is_global()) SKEP_CO_TRY(co_await attach_balancer());
  co_return Status();
}

asio::awaitable<Status> NetworkReconciler::attach_balancer() {
  const Result<std::string> tunnel = co_await driver().value()->ingress_tunnel(stored_.id);
  lacks_tunnel_ = !tunnel && !is_ingress() && tunnel.error().kind == ErrorKind::unimplemented;
  if (lacks_tunnel_) co_return Status();
  if (!tunnel) co_return fail(tunnel.error());
  SKEP_CO_TRY(co_await context_.plane.balancer()->ingress_tunnel_set(scope(), *tunnel));
  if (!is_ingress()) co_return Status();
  // Published ports reach this node's tasks through the bridge.
  SKEP_CO_TRY_ASSIGN(const LocalNetwork::Device bridge, co_await context_.bridge.device());
  drivers::BalancerEndpoint node{
      .scope = scope(), .endpoint = "node", .interface = bridge.name, .address = bridge.address};
  node.node_address =
      (encrypted() ? context_.plane.inner_address() : context_.plane.own_address()).str();
  Balancers& balancer = *context_.plane.balancer();
  const Status attached = co_await balancer.endpoint_attach(node);
  if (attached || attached.error().kind != ErrorKind::conflict) co_return attached;
  SKEP_CO_TRY(
      co_await balancer.endpoint_detach(scope(), node.endpoint));  // its address has changed
  co_return co_await balancer.endpoint_attach(node);
}

asio::awaitable<Status> NetworkReconciler::send_virtual_ips() {
  Status sent;
  if (is_balanced()) sent = co_await virtual_ips_.send();
  lacks_virtual_ips_ = !is_balanced() || (!sent && sent.error().kind == ErrorKind::unimplemented);
  co_return unless_unimplemented(sent);
}

Status NetworkReconciler::check_virtual_ip(model::ServiceId id) const {
  if (!lacks_virtual_ips_) return {};
  const auto* service = table_.find<endpoints::ServiceEntry>(id.bits);
  if (!service || !service->virtual_ip) return {};
  return fail(ErrorKind::precondition,
              "the driver of network " + stored_.name +
                  " has no virtual IPs; give its services --endpoint-mode dnsrr");
}

asio::awaitable<Status> NetworkReconciler::send() {
  const uint64_t wakes = wakes_;
  // The connections of removed tasks (gone_) are cut below, once the balancer has dropped them.
  // Copy the set now: a task removed while we await may still be a backend, and is left to the next
  // call.
  const std::set<model::TaskId> gone = gone_;
  if (!is_ingress()) {
    SKEP_CO_TRY(unless_unimplemented(co_await peers_.send()));
    SKEP_CO_TRY(co_await send_virtual_ips());
  }
  if (!is_balanced()) {
    gone_.clear();
    co_return Status();
  }
  const Status balanced = co_await services_.send();
  // An internal error means the balancer rejected some services and applied the rest.
  if (!balanced && balanced.error().kind != ErrorKind::internal) co_return balanced;
  for (const model::TaskId task : gone) {
    if (!gone_.contains(task)) continue;
    // cut() ends all connections to the task, even those to its host-mode ports. So on the ingress
    // network, don't call it while the task has such ports. The task is added to gone_ again when
    // those ports are removed.
    if (!is_ingress() || !context_.host_ports.knows(SandboxId{task.bits}))
      SKEP_CO_TRY(co_await context_.plane.balancer()->cut(scope(), task.str()));
    gone_.erase(task);
    if (wakes != wakes_) break;  // withdrawing a backend is more urgent
  }
  co_return balanced;
}

asio::awaitable<Status> NetworkReconciler::remove() {
  created_ = false;
  gone_.clear();
  if (is_ingress()) save_served_ports(context_.options.run_dir);
  if (drivers::BalancerDriver* balancer = context_.plane.balancer()) {
    SKEP_CO_TRY(co_await balancer->release(scope()));
  }
  if (const auto own = driver()) SKEP_CO_TRY(co_await (*own)->remove(stored_.id));
  SKEP_CO_TRY(context_.db.remove_network(stored_.id));
  stored_.handle.clear();
  stored_.options.clear();
  present_ = false;
  co_return Status();
}

}  // namespace skep::agent
