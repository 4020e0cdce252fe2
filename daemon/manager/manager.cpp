// Starts a manager: opens the raft log, builds the components, and tells them about commits and
// leader changes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/manager.hpp"

#include <algorithm>

#include "core/identity/expiry.hpp"
#include "core/identity/rotation.hpp"
#include "core/raft/forced_group.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/base/time_zones.hpp"
#include "daemon/manager/calls.hpp"
#include "daemon/manager/certificate_authority.hpp"
#include "daemon/manager/cluster_events.hpp"
#include "daemon/manager/consensus/members.hpp"
#include "daemon/manager/consensus/peers.hpp"
#include "daemon/manager/consensus/roster.hpp"
#include "daemon/manager/dispatch/dispatcher.hpp"
#include "daemon/manager/dispatch/tunnels.hpp"
#include "daemon/manager/group_handlers.hpp"
#include "daemon/manager/trust.hpp"
#include "daemon/manager/writes/leader_client.hpp"
#include "daemon/storage/sqlite_log_store.hpp"
#include "daemon/transport/rpc_server.hpp"

namespace skep::manager {
namespace {

// --- routes
//
// Maps each method of the node RPC to the object that serves it.
//
// core/identity/access.hpp defines who may call a method; the server checks that before a handler
// runs. A call may start or resume in the loop iteration after the manager was destroyed.

template <class Outcome>
asio::awaitable<Outcome> refuse_stopped() {
  co_return manager_stopping();
}

// Binds an RPC handler to its object. Once `alive` has expired, calls fail without running it.
template <class Object, class Outcome, class... Arguments>
auto while_alive(const Alive& alive, Object& object,
                 asio::awaitable<Outcome> (Object::*handler)(Arguments...)) {
  return [alive, &object, handler](Arguments... arguments) {
    if (alive.expired()) return refuse_stopped<Outcome>();
    return (object.*handler)(std::forward<Arguments>(arguments)...);
  };
}

// Registers the manager's RPC handlers. Once the manager has stopped, and `alive` has thus expired,
// calls fail without touching the objects passed here.
void add_routes(transport::RpcServer& server, CertificateAuthority& authority,
                Dispatcher& dispatcher, GroupHandlers& group, Tunnels& tunnels,
                const Alive& alive) {
  using identity::Method;
  const auto unary = [&](Method method, auto& object, auto handler) {
    server.handle(method, while_alive(alive, object, handler));
  };
  const auto stream = [&](Method method, auto& object, auto handler) {
    server.handle_stream(method, while_alive(alive, object, handler));
  };

  unary(Method::get_root, authority, &CertificateAuthority::get_root);
  unary(Method::issue_certificate, authority, &CertificateAuthority::issue_certificate);
  unary(Method::certificate_status, authority, &CertificateAuthority::certificate_status);
  unary(Method::renew_certificate, authority, &CertificateAuthority::renew_certificate);

  stream(Method::session, dispatcher, &Dispatcher::session);
  stream(Method::assignments, dispatcher, &Dispatcher::assignments);
  unary(Method::heartbeat, dispatcher, &Dispatcher::heartbeat);
  unary(Method::status, dispatcher, &Dispatcher::status);
  unary(Method::overlay_endpoints, dispatcher, &Dispatcher::overlay_endpoints);
  unary(Method::away, dispatcher, &Dispatcher::away);
  unary(Method::locked, dispatcher, &Dispatcher::locked);
  unary(Method::leave, dispatcher, &Dispatcher::leave);
  unary(Method::wanted_images, dispatcher, &Dispatcher::wanted_images);
  unary(Method::needed_volumes, dispatcher, &Dispatcher::needed_volumes);
  unary(Method::find_volume, dispatcher, &Dispatcher::find_volume);

  unary(Method::forward, group, &GroupHandlers::forward);
  unary(Method::write, group, &GroupHandlers::write);
  unary(Method::get_config, group, &GroupHandlers::get_config);
  unary(Method::join_raft, group, &GroupHandlers::join_raft);
  unary(Method::managers, group, &GroupHandlers::managers);
  unary(Method::open_tunnel, group, &GroupHandlers::open_tunnel);
  stream(Method::tunnel, tunnels, &Tunnels::attach);

  const auto prompt = [&](Method method, auto& object, auto handler) {
    server.handle_promptly(
        method,
        [alive, target = &object, handler](const transport::Caller& caller,
                                           const std::string& payload) -> Result<std::string> {
          if (alive.expired()) return manager_stopping();
          return (target->*handler)(caller, payload);
        });
  };
  prompt(Method::raft, group, &GroupHandlers::take_messages);
  prompt(Method::snapshot, group, &GroupHandlers::take_messages);
  prompt(Method::tunnel_data, tunnels, &Tunnels::take_message);
}

// --- the manager

// The only voter of a single-manager cluster.
constexpr raft::RaftId kFirstMember{1};
constexpr std::chrono::seconds kReadyWait{20};

bool concerns_members(const store::Replaced<model::Node>& change) {
  const auto seen = [](const store::Row<model::Node>& row) {
    return row && row->manager ? std::pair(row->manager->raft_id, row->manager->address)
                               : std::pair(uint64_t{0}, std::string());
  };
  const bool wanted =
      change.before && change.after && change.before->spec.role != change.after->spec.role;
  return wanted || seen(change.before) != seen(change.after);
}

// A random, nonzero id for a new raft log. If a member's disk is wiped and it returns with its old
// raft id, this id differs, which tells the other members that it has lost its votes and entries.
raft::Incarnation new_incarnation() {
  return {base::RandomIds().next().low | 1};
}

Status seal_new(storage::LogStore& log, const ManagerOptions& options) {
  const auto& key = options.unlock_keys.back();
  return key ? log.set_unlock_key(key) : Status{};
}

}  // namespace

Status open_lock(storage::LogStore& log,
                 const std::vector<std::optional<storage::UnlockKey>>& keys) {
  Status opened;
  for (const auto& key : keys) {
    if (!log.locked()) return {};
    if (key) opened = log.unlock(*key);
  }
  return opened;
}

Status Manager::create_group(const ManagerOptions& options) {
  SKEP_TRY_ASSIGN(const auto log, storage::open_sqlite_log_store(options.log_path));
  const storage::Identity identity{options.credentials.identity.cluster,
                                   options.credentials.identity.node, kFirstMember,
                                   new_incarnation(), raft::Generation{1}};
  const raft::MemberDisk disk{kFirstMember, identity.incarnation};
  SKEP_TRY(log->initialise(identity, raft::Configuration{{kFirstMember}, {}, {}, {disk}}));
  return seal_new(*log, options);
}

Status Manager::prepare(const ManagerOptions& options, raft::RaftId member,
                        raft::Generation generation) {
  SKEP_TRY_ASSIGN(const auto log, storage::open_sqlite_log_store(options.log_path));
  storage::Identity identity{options.credentials.identity.cluster,
                             options.credentials.identity.node, member, new_incarnation()};
  identity.generation = generation;
  SKEP_TRY(log->initialise(identity, raft::Configuration{}));
  return seal_new(*log, options);
}

Result<OpenLog> Manager::open_log(const ManagerOptions& options) {
  OpenLog log;
  SKEP_TRY_ASSIGN(log.store, storage::open_sqlite_log_store(options.log_path));
  SKEP_TRY(open_lock(*log.store, options.unlock_keys));
  SKEP_TRY_ASSIGN(std::optional<storage::Loaded> loaded, log.store->load());
  if (!loaded) {
    return fail(ErrorKind::internal, "this node is a manager but " + options.log_path +
                                         " holds no log; was the data directory emptied?");
  }
  const pki::PeerIdentity& self = options.credentials.identity;
  if (loaded->identity.cluster != self.cluster || loaded->identity.node != self.node) {
    return fail(ErrorKind::internal, options.log_path + " is the log of node " +
                                         loaded->identity.node.str() + ", not of this one");
  }
  log.loaded = std::move(*loaded);
  return log;
}

Result<std::unique_ptr<Manager>> Manager::start(asio::io_context& loop, ManagerOptions options,
                                                OpenLog log, Queue::Request founding,
                                                EventSink events) {
  std::unique_ptr<Manager> manager(new Manager(loop, std::move(options), std::move(events)));
  manager->founding_ = std::move(founding);
  Manager* self = manager.get();
  Queue::Events queue_events;
  queue_events.applied = [self](const store::Applied& applied) { self->on_applied(applied); };
  queue_events.leading = [self] { self->on_leading(); };
  queue_events.following = [self] { self->on_following(); };
  queue_events.reloaded = [self] {
    self->dispatcher_->on_reloaded();
    self->note_members();
    self->note_root();
    if (self->options_.lock_changed) self->options_.lock_changed();
    if (self->options_.images_changed) self->options_.images_changed();
    self->options_.cluster_changed();
  };
  queue_events.send = [self](const raft::Message& message) { self->peers_->send(message); };
  queue_events.broken = [self](const Error& why) {
    self->error_ = why;
    self->readiness_.notify();
    if (self->options_.log_failed) self->options_.log_failed(why);
  };
  Result<std::unique_ptr<Queue>> queue =
      Queue::open(loop, std::move(log.store), log.loaded, manager->ids_,
                  planner::Planner(manager->ids_, planner::kBatchReads, &base::find_time_zone),
                  std::move(queue_events));
  if (!queue) {
    if (queue.error().kind == ErrorKind::unimplemented) return fail(queue.error());
    return fail(ErrorKind::internal, "the raft log can't be applied: " + queue.error().message);
  }
  manager->queue_ = std::move(*queue);
  manager->build_components(loop);
  manager->note_root();
  manager->queue_->start();
  SKEP_TRY(manager->server_->listen(manager->options_.listen_address));
  return manager;
}

Manager::Manager(asio::io_context& loop, ManagerOptions options, EventSink events)
    : options_(std::move(options)), events_(std::move(events)), readiness_(loop.get_executor()) {
  transport::ServerOptions server;
  server.credentials = options_.credentials;
  server.removed = [this](model::NodeId node) {
    return queue_->store().get(model::RemovedNodeId{node.bits}) != nullptr;
  };
  // Check only the end of a certificate's validity, not its start. A start in the future means that
  // some clock was wrong, and the node must be able to connect to renew the certificate.
  server.has_expired = [this](const pki::PeerIdentity& shown) {
    const store::Row<model::Node> node = queue_->store().node(shown.node);
    return !shown.is_authority &&
           (shown.expires_at < queue_->date() ||
            (node && identity::is_replaced(*node, shown.key_digest, shown.expires_at)));
  };
  server.on_crowded = [this] { dispatcher_->detector().note_crowd(); };
  server.is_manager_address = [this](const std::string& address) {
    // A listener on all IPv6 addresses sees IPv4 ones with this prefix.
    const std::string host = address.starts_with("::ffff:") ? address.substr(7) : address;
    return std::ranges::any_of(roster_->managers(), [&](const PeerAddress& manager) {
      return manager.address.starts_with(host + ":") ||
             manager.address.starts_with("[" + host + "]");
    });
  };
  server.log = [](std::string_view line) { base::log_info("transport", line); };
  server_ = std::make_unique<transport::RpcServer>(loop.get_executor(), std::move(server));
  PeersOptions peers;
  peers.credentials = options_.credentials;
  peers.own_address = options_.advertise_address;
  peers.seed = ids_.next().low;
  peers.generation_seen = std::bind_front(&Manager::note_generation, this);
  peers.known_time = [this] { return queue_->known_time(); };
  peers_ = std::make_unique<Peers>(loop.get_executor(), std::move(peers), [this] {
    if (members_) members_->recheck();
  });
}

void Manager::build_components(asio::io_context& loop) {
  const LocalNode local{options_.credentials.identity.node, options_.advertise_address,
                        options_.own_address};
  roster_ = std::make_unique<Roster>(*queue_, local.id);
  note_members();
  Reach reach{[this](raft::RaftId member) { return peers_->reachable(member); },
              [this](raft::RaftId member) { peers_->probe(member); }};
  members_ = std::make_unique<Members>(loop, *queue_, std::move(reach));
  leader_ = std::make_unique<LeaderClient>(loop, *queue_, *roster_, *peers_, ids_,
                                           options_.credentials, alive_);
  dispatcher_ = std::make_unique<Dispatcher>(loop, *queue_, *roster_, limits_, ids_, local, alive_);
  authority_ = std::make_unique<CertificateAuthority>(*queue_, *leader_, *dispatcher_, limits_,
                                                      ids_, events_, alive_);
  tunnels_ = std::make_unique<Tunnels>(loop.get_executor(), *queue_, *dispatcher_, *leader_, ids_,
                                       local.id);
  group_ =
      std::make_unique<GroupHandlers>(*queue_, *roster_, *peers_, *leader_, *dispatcher_, alive_);
  for (const DaemonFeature* feature : daemon_features()) {
    if (feature->start_on_manager)
      features_.push_back(feature->start_on_manager({loop, *queue_, *leader_, ids_, alive_}));
  }
  add_routes(*server_, *authority_, *dispatcher_, *group_, *tunnels_, alive_);
  if (options_.more_routes) options_.more_routes(*server_);
}

Manager::~Manager() {
  stop();
}

void Manager::stop() {
  alive_.reset();
  server_->stop();
  error_ = Error{ErrorKind::cancelled, "the daemon is stopping"};
  readiness_.notify();
  if (dispatcher_) dispatcher_->stop("the manager is stopping");
  if (tunnels_) tunnels_->cut(model::NodeId(), "this manager is stopping");
  for (const auto& work : features_) work->stop();
  if (members_) members_->stop();
  if (queue_) queue_->stop();
  peers_->stop();
  if (leader_) leader_->stop();
}

asio::awaitable<Status> Manager::ready() {
  const auto deadline = base::mono_now() + kReadyWait;
  const Alive alive = alive_;
  while (!error_ && !(queue_->leading() && queue_->store().cluster())) {
    if (base::mono_now() >= deadline) {
      co_return fail(ErrorKind::unavailable, "the manager did not become leader in time");
    }
    co_await readiness_.changed_within(deadline - base::mono_now());
    if (alive.expired()) co_return fail(ErrorKind::cancelled, "the daemon is stopping");
  }
  if (error_) co_return fail(*error_);
  co_return Status{};
}

asio::awaitable<Result<std::string>> Manager::write(Write write) {
  return leader_->write(std::move(write));
}

asio::awaitable<Status> Manager::fresh() {
  return leader_->fresh();
}

asio::awaitable<Result<transport::OwnedTunnel>> Manager::open_tunnel(model::NodeId node,
                                                                     model::Principal principal) {
  return tunnels_->open(node, std::move(principal));
}

bool Manager::has_session(model::NodeId node) const {
  return dispatcher_->find_session(node) != nullptr;
}

ManagerMetrics Manager::metrics() const {
  const raft::Raft& raft = queue_->member().raft();
  return {.leads = queue_->leading(),
          .has_leader = !leader().none(),
          .term = raft.term().value,
          .commit_index = raft.commit().value,
          .snapshot_index = raft.snapshot_index().value,
          .voters = raft.configuration().voters.size(),
          .writes_waiting = queue_->writes_waiting(),
          .sessions = dispatcher_->session_count(),
          .leases_renewed = dispatcher_->detector().renewals(),
          .leases_expired = dispatcher_->detector().expiries(),
          .planning = queue_->planning_times(),
          .commits = queue_->commit_times()};
}

model::NodeId Manager::leader() const {
  return roster_->leader();
}

bool Manager::votes() const {
  return queue_->member().raft().configuration().is_voter(member());
}

bool Manager::alone() const {
  const raft::Configuration& group = queue_->member().raft().configuration();
  return group.voters.size() == 1 && group.is_voter(member()) && !group.is_joint();
}

Status Manager::set_credentials(pki::NodeCredentials credentials) {
  const bool same_roots = credentials.root_pem == shown_.root_pem;
  options_.credentials = std::move(credentials);
  return same_roots && shown_.identity.is_authority ? Status() : choose_credentials();
}

void Manager::note_root() {
  const store::Row<model::Cluster> cluster = queue_->store().cluster();
  if (!cluster || identity::wanted_root(*cluster) == signing_root_) return;
  signing_root_ = identity::wanted_root(*cluster);
  const Status chosen = choose_credentials();
  if (!chosen) base::log_error("manager", "changing its certificate: " + chosen.error().message);
}

// Chooses this manager's TLS certificate: preferably an authority certificate, which proves
// possession of the root CA's key. While the store is catching up, that key may be missing or
// outdated. The node certificate is used then; other managers accept it from a known manager.
Status Manager::choose_credentials() {
  pki::NodeCredentials chosen = options_.credentials;
  if (const store::Row<model::Cluster> cluster = queue_->store().cluster()) {
    Result<pki::NodeCredentials> made = authority_credentials(*cluster, chosen);
    if (!made && made.error().kind != ErrorKind::invalid) return fail(made.error());
    if (made) chosen = std::move(*made);
  }
  SKEP_TRY(server_->set_credentials(chosen));
  peers_->set_credentials(chosen);
  leader_->set_credentials(chosen);
  shown_ = std::move(chosen);
  return {};
}

asio::awaitable<Status> Manager::set_unlock_key(std::optional<storage::UnlockKey> key) {
  const Alive alive = alive_;
  SKEP_CO_TRY_ASSIGN(const bool old_keys, co_await queue_->member().set_unlock_key(std::move(key)));
  // Take a snapshot, which replaces the log data that is encrypted with old data keys. Otherwise
  // anyone who has seen those keys could still read that data.
  if (old_keys && !alive.expired()) queue_->snapshot_soon();
  co_return Status{};
}

// Rereads the raft members and their addresses from the node rows, and tells peers_ and members_.
void Manager::note_members() {
  roster_->refresh();
  peers_->set_addresses(roster_->peers());
  if (members_) members_->recheck();
}

// Retires this manager if a peer has a newer generation, meaning that the raft group was recreated
// without it. Otherwise a majority of the old managers could keep running beside the new group.
void Manager::note_generation(raft::Generation seen, const std::string& address) {
  if (raft::ordinal(seen) <= raft::ordinal(generation()) || !options_.on_superseded) return;
  base::log_warning("manager", "the managers are at generation " + raft::text(seen) +
                                   " by now; this one is at " + raft::text(generation()));
  std::exchange(options_.on_superseded, nullptr)(seen, address);
}

void Manager::on_leading() {
  if (!queue_->store().cluster() && founding_) queue_->post(founding_);
  dispatcher_->start();
  members_->recheck();
  base::log_info("manager", "leading the cluster");
  options_.cluster_changed();
  readiness_.notify();
  leader_->note_leader();
}

// Called when this manager becomes a follower. Nodes may have sessions only with the leader, so
// tell the connected nodes to look for the new leader.
void Manager::on_following() {
  dispatcher_->stop("this manager is no longer the leader");
  members_->recheck();
  leader_->note_leader();
}

void Manager::on_applied(const store::Applied& applied) {
  dispatcher_->on_applied(applied);
  bool members_changed = false;
  for (const store::RowChange& change : applied.changes) {
    if (const auto* cluster = std::get_if<store::Replaced<model::Cluster>>(&change)) {
      note_root();
      const bool relocked = !cluster->before || !cluster->after ||
                            cluster->before->unlock_key != cluster->after->unlock_key;
      if (relocked && options_.lock_changed) options_.lock_changed();
      const bool relisted = relocked || cluster->before->images != cluster->after->images;
      if (relisted && options_.images_changed) options_.images_changed();
      options_.cluster_changed();
      readiness_.notify();
    }
    if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
      members_changed = members_changed || concerns_members(*node);
      if (node->before && node->before->manager) options_.cluster_changed();
      if (!node->after) {
        limits_.forget(node->before->id);
        server_->disconnect(node->before->id, "this node was removed from the cluster");
      } else if (node->after->status.state == model::NodeState::down) {
        // Close a down node's API tunnels: if it is frozen, its kernel keeps the connections open.
        tunnels_->cut(node->after->id, "the node is down");
      }
    }
    if (std::holds_alternative<store::Replaced<model::Operation>>(change) ||
        std::holds_alternative<store::Replaced<model::Fence>>(change))
      options_.cluster_changed();
    if (const auto event = event_of(change, queue_->store(), applied.time)) events_(*event);
  }
  for (const DaemonFeature* feature : daemon_features()) {
    if (!feature->events_of) continue;
    for (const FeatureEvent& one : feature->events_of(applied, queue_->store())) {
      events_({one.type, Control::ClusterEvent::Action::create, one.id, one.name, one.attributes,
               applied.time, one.owner});
    }
  }
  if (!members_changed) return;
  note_members();
  dispatcher_->on_managers_changed();
}

}  // namespace skep::manager
