// Passes the managers' network updates to each network's reconciler, and restores driver state. A
// driver asks for the state to restore whenever it starts, which is how we detect its restarts.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent/networks/cluster/cluster_networks.hpp"

#include <algorithm>
#include <filesystem>

#include "core/base/base64.hpp"
#include "core/rules/networks.hpp"
#include "daemon/agent/errors.hpp"
#include "daemon/agent/networks/cluster/served_ports.hpp"
#include "daemon/agent/networks/cluster/translate.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/folders.hpp"
#include "daemon/base/log.hpp"
#include "daemon/transport/topic_pages.hpp"

namespace skep::agent {
namespace {

constexpr std::chrono::seconds kLocalAddressPeriod{2};
// How often to ask the driver whether it can encrypt. WireGuard may be installed or removed without
// any event.
constexpr std::chrono::seconds kKeyPeriod{10};
// Storing the directory (all nodes and networks) rewrites it whole, on the event loop. With more
// entries than this, it is stored once per kLargeDirectoryPeriod and not at each change.
constexpr size_t kSmallDirectoryMax = 1000;
constexpr std::chrono::seconds kLargeDirectoryPeriod{30};
// How many times to try setting up a network after a switch to another balancer. That balancer's
// first calls load programs or kernel modules, and may time out on a busy node.
constexpr int kSwapRoundsMax = 4;

void warn_of_restore(const Status& done) {
  warn_on_error(unless_unimplemented(done), "cluster networks are not restored yet");
}

}  // namespace

ClusterNetworks::ClusterNetworks(asio::any_io_executor loop, const AgentOptions& options,
                                 AgentDb& db, NetworkDrivers drivers, LocalNetwork& bridge,
                                 async::CoroutineGroup& background, Callbacks callbacks)
    : background_(background),
      callbacks_(std::move(callbacks)),
      reserved_(drivers.reservations),
      plane_(loop, std::move(drivers), db, options, [this] { return balancer_plan(); }),
      context_{loop, options, db, plane_, bridge, reserved_, host_ports_},
      guard_woken_(loop),
      removed_(loop) {}

asio::awaitable<Status> ClusterNetworks::start() {
  if (!plane_.configured()) co_return Status();
  SKEP_CO_TRY_ASSIGN(std::vector<StoredNetwork> rows, context_.db.networks());
  for (StoredNetwork& row : rows) {
    if (row.id == directory_row_.id) directory_row_ = row;
    if (const auto id = model::NetworkId::parse(row.id)) network(*id).adopt(std::move(row));
  }
  co_await reserve_after_reboot();
  drivers::RestoreSource source = [this] { return overlay_plan(); };
  warn_of_restore(co_await plane_.overlay().restore_from(std::move(source)));
  warn_of_restore(co_await plane_.prepare());
  started_ = true;
  for (const auto& [id, network] : networks_) background_.start(run(id));
  background_.start(keep_tunnels_guarded());
  probes_.start(background_);
  if (context_.options.local_address) background_.start(watch_local_address());
  co_return Status();
}

// After a reboot, reserves the published ports that agent.db lists. Does nothing if only skepd has
// restarted: the helper process skep-ports then still holds the ports' sockets, and is more up to
// date than agent.db.
asio::awaitable<void> ClusterNetworks::reserve_after_reboot() {
  const std::string mark = context_.options.run_dir + "/ports-restored";
  std::error_code missing;
  if (std::filesystem::exists(mark, missing)) co_return;
  for (const auto& [id, network] : networks_) {
    if (network.is_ingress()) co_await reserved_.restore(network.stored().options);
  }
  save_served_ports(context_.options.run_dir);
  if (!base::make_folder(mark, base::FolderMode::closed))
    base::log_warning("agent", "can't create " + mark);
}

void ClusterNetworks::store_directory() {
  using endpoints::NetworkEntry;
  using endpoints::NodeEntry;
  const endpoints::Table& directory = plane_.directory();
  if (directory.count<NodeEntry, NetworkEntry>() > kSmallDirectoryMax) {
    if (!directory_changed_ || base::mono_time() < next_large_store_) return;
    next_large_store_ = base::mono_time() + kLargeDirectoryPeriod;
  }
  directory_changed_ = false;
  std::string page;
  if (model::is_remote_unicast(plane_.own_address())) {
    for (const auto* node : directory.all<NodeEntry>()) page += transport::encode_entry(*node);
    for (const auto* one : directory.all<NetworkEntry>()) {
      // Limits the size of the stored list of nodes and networks. Once `page` exceeds this size,
      // further networks keep only the name and driver from their spec. The ingress network keeps
      // its whole spec, because it is the only network that is ever set up from the stored list.
      constexpr size_t kDetailedBytesMax = 512 << 10;
      NetworkEntry brief = *one;
      if (!brief.ingress && page.size() > kDetailedBytesMax)
        brief.spec = {one->spec.name, one->spec.driver};
      page += transport::encode_entry(brief);
    }
  }
  const StoredNetwork row{directory_row_.id, plane_.self().str(), model::to_base64(page)};
  if (row.handle == directory_row_.handle) return;
  const Status stored = context_.db.put(row);
  directory_changed_ = !stored;
  if (stored) directory_row_ = row;
  if (!stored) base::log_warning("agent", "storing the list of nodes: " + stored.error().message);
}

void ClusterNetworks::use_stored_directory() {
  if (informed_ || ingress_) return;
  auto served = load_served_ports(context_.options.run_dir);
  const auto self = model::NodeId::parse(directory_row_.name);
  const auto page = transport::decode_page(model::from_base64(directory_row_.handle).value_or(""));
  if (!served || !self || !page || page->change.upsert.empty()) return;
  plane_.take(page->change, *self);
  plane_.follow_address();
  for (const auto* entry : plane_.directory().all<endpoints::NetworkEntry>()) {
    if (entry->ingress) ingress_ = entry->id;
  }
  if (ingress_)
    network(ingress_).take({.topic = ingress_, .full = true, .upsert = std::move(*served)});
}

drivers::RestorePlan ClusterNetworks::overlay_plan() {
  resend();
  drivers::RestorePlan plan{.ids = std::vector<std::string>()};
  const drivers::NetworkDriver& driver = plane_.overlay();
  for (const auto& [id, network] : networks_) {
    if (network.present() || network.wanted())
      driver.add_to(plan, id.str(), network.stored().handle, network.stored().maker);
  }
  for (const char* probe_namespace : kProbeNamespaces) plan.ids->push_back(probe_namespace);
  const LocalNetwork::KnownEndpoints known = callbacks_.endpoints();
  for (const StoredEndpoint& one : known.endpoints)
    driver.add_to(plan, one.endpoint, one.handle, one.maker);
  if (!known.all) plan.ids.reset();
  return plan;
}

drivers::RestorePlan ClusterNetworks::balancer_plan() {
  resend();
  drivers::RestorePlan plan{.ids = std::vector<std::string>()};
  for (const auto& [id, network] : networks_) {
    if (!network.present() && !network.wanted()) continue;
    plan.objects.push_back({network.scope(), "null"});
    plan.ids->push_back(network.scope());
  }
  if (!callbacks_.endpoints().all) plan.ids.reset();
  return plan;
}

asio::awaitable<void> ClusterNetworks::end_restore() {
  if (!plane_.configured()) co_return;
  if (drivers::BalancerDriver* balancer = plane_.balancer()) {
    warn_of_restore(co_await balancer->restore_done(balancer_plan().ids.value()));
  }
  warn_of_restore(co_await plane_.overlay().restore_done(overlay_plan().ids.value()));
  resend();  // objects created since weren't listed
}

void ClusterNetworks::resend_nodes() {
  plane_.resend_nodes();
  wake_guard();
}

void ClusterNetworks::wake_guard() {
  guard_due_ = true;
  guard_woken_.notify();
}

asio::awaitable<void> ClusterNetworks::keep_tunnels_guarded() {
  while (true) {
    if (!guard_due_) co_await guard_woken_.changed_within(kKeyPeriod);
    if (!std::exchange(guard_due_, false)) plane_.mark_key();
    const Status guarded = co_await plane_.guard_tunnels();
    if (guarded && informed_) store_directory();
    if (guarded) continue;
    base::log_warning("agent", "the tunnels aren't guarded: " + guarded.error().message);
    if (!guard_due_) co_await guard_woken_.changed_within(context_.options.retry_max);
    guard_due_ = true;
  }
}

// Polls this node's local IP address: behind NAT it can change without any update from a manager.
asio::awaitable<void> ClusterNetworks::watch_local_address() {
  async::Signal never(context_.loop);
  while (true) {
    co_await never.changed_within(base::until_next(kLocalAddressPeriod));
    if (!plane_.follow_address()) continue;
    resend();
    probes_.take_directory();
  }
}

void ClusterNetworks::resend() {
  resend_nodes();
  for (auto& [id, network] : networks_) network.resend();
  callbacks_.reattach();
}

asio::awaitable<Status> ClusterNetworks::send_all_again() {
  std::vector<model::NetworkId> ids;
  for (auto& [id, network] : networks_) {
    network.resend();
    ids.push_back(id);
  }
  const SandboxId no_sandbox;  // keeps the network's object alive during the wait
  for (const model::NetworkId id : ids) {
    if (!networks_.contains(id) || !networks_.at(id).wanted()) continue;
    NetworkReconciler& network = networks_.at(id);
    if (!network.is_balanced()) continue;
    network.add_user(no_sandbox);
    Status sent = co_await network.ready();
    for (int round = 1; !sent && round < kSwapRoundsMax; ++round) sent = co_await network.ready();
    network.remove_user(no_sandbox);
    SKEP_CO_TRY(sent);
  }
  co_return Status();
}

void ClusterNetworks::take(const NetworkChanges& changes) {
  if (!std::exchange(informed_, true)) {
    reserved_.end_restore();
    wake_ingress();
    callbacks_.reattach();
  }
  for (const endpoints::Change& change : changes.changes) {
    if (change.topic != endpoints::kDirectory) continue;
    const model::Ipv4 inner = plane_.inner_address();
    plane_.take(change, changes.self);
    directory_changed_ = true;
    wake_guard();
    bool moved = plane_.follow_address() || (inner && inner != plane_.inner_address());
    for (auto& [id, network] : networks_) moved = network.follow_directory() || moved;
    if (moved) resend();
    probes_.take_directory(&change);
  }
  if (!plane_.configured()) return;
  for (const endpoints::Change& change : changes.changes) {
    if (change.topic == endpoints::kDirectory) continue;
    NetworkReconciler& changed = network(change.topic);
    changed.take(change);
    if (changed.is_ingress()) ingress_ = change.topic;
  }
  for (auto& [id, network] : networks_) {
    if (!changes.followed.contains(id)) network.close();
  }
}

NetworkReconciler& ClusterNetworks::network(model::NetworkId id) {
  const auto [at, is_new] = networks_.try_emplace(id, context_, id);
  if (is_new && started_) background_.start(run(id));
  return at->second;
}

asio::awaitable<void> ClusterNetworks::run(model::NetworkId id) {
  co_await networks_.at(id).run();
  const bool was_ingress = networks_.at(id).is_ingress();
  networks_.erase(id);
  if (ingress_ == id) ingress_ = {};
  // The balancer knows all ingress networks by the same name. If the network just removed was
  // replaced by a new ingress network, the removal has wiped the new network's services too, so
  // resend them.
  if (was_ingress && ingress_) networks_.at(ingress_).resend();
  removed_.notify();
}

std::set<model::Port> ClusterNetworks::ingress_ports() const {
  std::set<model::Port> ports;
  if (!ingress_) return ports;
  for (const auto& port : wanted_ports(networks_.at(ingress_).table())) ports.insert(port.first);
  return ports;
}

asio::awaitable<Status> ClusterNetworks::await_ingress_ports() {
  constexpr std::chrono::seconds kLimit{10};
  const auto deadline = base::mono_now() + kLimit;
  while (ingress_ && networks_.at(ingress_).behind()) {
    if (base::mono_now() >= deadline)
      co_return fail(ErrorKind::unavailable,
                     "this node is busy with a change of the published ports");
    co_await networks_.at(ingress_).round_ended_within(deadline - base::mono_now());
  }
  co_return Status();
}

std::vector<model::Network> ClusterNetworks::list() const {
  std::vector<model::Network> all;
  for (const auto* entry : plane_.directory().all<endpoints::NetworkEntry>()) {
    if (!entry->stands_in()) all.push_back(*entry);
  }
  return all;
}

std::string ClusterNetworks::name_of(model::NetworkId id) const {
  const auto found = networks_.find(id);
  const bool named = found != networks_.end() && !found->second.stored().name.empty();
  if (named) return found->second.stored().name;
  const auto* listed = plane_.directory().find<endpoints::NetworkEntry>(id.bits);
  return listed && !listed->ingress ? listed->spec.name : id.str();
}

std::vector<model::PortConfig> ClusterNetworks::ports_of(const model::Task& task) const {
  if (!ingress_) return {};
  const endpoints::Table& table = networks_.at(ingress_).table();
  const auto* own = table.find<endpoints::TaskEntry>(task.id.bits);
  if (own && own->own_ports && !own->own_ports->empty()) return *own->own_ports;
  const auto* entry = table.find<endpoints::ServiceEntry>(task.service.bits);
  return entry ? entry->ports : std::vector<model::PortConfig>();
}

bool ClusterNetworks::is_backend(const model::Task& task) const {
  return !task.addresses.empty() || !ports_of(task).empty() || (informed() && awaits_ports());
}

bool ClusterNetworks::awaits_ports() const {
  if (ingress_ && networks_.at(ingress_).behind()) return true;
  return !informed_ &&
         std::ranges::any_of(networks_, [](const auto& one) { return one.second.is_ingress(); });
}

asio::awaitable<Status> ClusterNetworks::all_removed(std::chrono::nanoseconds limit,
                                                     model::NetworkId kept) {
  const auto deadline = base::mono_time() + limit;
  while (networks_.size() > networks_.count(kept)) {
    const auto left = deadline - base::mono_time();
    if (left <= left.zero()) {
      co_return fail(ErrorKind::unavailable,
                     "network " + name_of(networks_.rbegin()->first) + " could not be removed yet");
    }
    co_await removed_.changed_within(left);
  }
  co_await probes_.unwanted_removed(deadline);
  co_await plane_.end_guard();
  co_return Status();
}

}  // namespace skep::agent
