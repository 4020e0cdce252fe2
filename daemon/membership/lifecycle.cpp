// Implements `swarm init`, `join` and `leave`, and rejoining after a restart. These commands can
// interleave at every co_await, so the State class records which of them are under way.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/lifecycle.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "core/identity/token.hpp"
#include "core/requests/requests.hpp"
#include "core/rules/encryption.hpp"
#include "core/rules/public_addresses.hpp"
#include "core/rules/validate.hpp"
#include "daemon/agent/networks/kernel_tables.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/manager/control.hpp"
#include "daemon/membership/advertise.hpp"
#include "daemon/pki/pki.hpp"
#include "daemon/transport/address.hpp"
#include "daemon/transport/join.hpp"

namespace skep::membership {
namespace {

constexpr std::chrono::seconds kSessionWait{20};
constexpr std::chrono::seconds kGroupWait{60};
constexpr std::chrono::seconds kLeaveWait{90};
constexpr std::chrono::seconds kLeaveGroupWait{15};
constexpr std::chrono::milliseconds kGroupPoll{5};
constexpr std::chrono::seconds kFindWait{5};

// Loads the node's credentials; nullopt if the node is in no cluster. A manager that has lost them
// issues itself new ones with the root CA in its raft log, and so keeps its data.
Result<std::optional<StoredCredentials>> stored_credentials(const Keyring& keyring,
                                                            const AddressBook& book,
                                                            const ManagerHost& manager,
                                                            const agent::Agent& agent) {
  Result<std::optional<StoredCredentials>> loaded = keyring.load_credentials();
  if (loaded && *loaded) return loaded;
  const bool was_member = !loaded || std::filesystem::exists(book.path()) || manager.has_log() ||
                          !agent.reports().empty();
  if (!was_member || std::filesystem::exists(keyring.outside_path())) return std::nullopt;
  if (keyring.log_is_locked()) return StoredCredentials(pki::SealedCredentials());
  if (keyring.has_log_key()) {
    Result<pki::NodeCredentials> fresh = keyring.reissue_credentials(std::nullopt);
    if (fresh) return StoredCredentials(std::move(*fresh));
    const Error why = fresh.error().within("replacing this manager's lost certificate");
    if (why.kind != ErrorKind::internal && why.kind != ErrorKind::precondition) return fail(why);
    base::log_error("node", why.message);
  }
  std::string message = loaded ? keyring.folder() + " has no certificate" : loaded.error().message;
  message += "; put the folder back, or take this node out of its cluster with `touch " +
             keyring.outside_path() +
             "`, and join again after `node rm` on a manager: its tasks go, but named volumes and "
             "standalone containers stay";
  if (std::filesystem::exists(manager.copy_path())) {
    message += "; if there is no other manager, move " + manager.copy_path() +
               " to another folder and use it with `skep snapshot restore`";
  }
  return fail(ErrorKind::internal, message);
}

// The error for an unusable membership.json. Its message tells the operator the minimal content to
// write into that file; the node gets the remaining data from the managers.
tl::unexpected<Error> lost_addresses(const std::string& why) {
  return fail(ErrorKind::internal,
              why +
                  R"(; write `{"managers":[{"address":"MANAGER_IP:2377"}]}` into it on a worker, )"
                  R"(or `{"listen":"0.0.0.0:2377","advertise":"OWN_IP:2377"}` on a manager)");
}

Result<MembershipFile> stored_addresses(const AddressBook& book) {
  Result<std::optional<MembershipFile>> read = book.read();
  if (!read) return lost_addresses(read.error().message);
  if (!*read) return lost_addresses(book.path() + " is missing");
  return std::move(**read);
}

Result<std::vector<agent::ManagerAddress>> managers_at(const std::vector<std::string>& remotes) {
  if (remotes.empty()) {
    return fail(ErrorKind::invalid, "at least one remote address of a manager is needed");
  }
  std::vector<agent::ManagerAddress> managers;
  for (const std::string& remote : remotes) {
    SKEP_TRY_ASSIGN(const transport::HostPort place, transport::parse_host_port(remote));
    managers.push_back({model::NodeId{}, place.str()});
  }
  return managers;
}

// A Docker Swarm on the same machine has this port.
Status encryption_port_is_free() {
  const model::Port port{model::kEncryptionPort, model::PortProtocol::udp};
  SKEP_TRY_ASSIGN(const std::set<model::Port> taken, agent::listening_ports({port}));
  if (taken.empty()) return {};
  return fail(ErrorKind::precondition,
              "this node can't encrypt: stop the program that has UDP port 7946");
}

struct NewCluster {
  model::Cluster cluster;  // without an unlock key
  model::Node node;        // its first manager, without a description
  model::NetworkId ingress;
  pki::NodeCredentials credentials;  // of `node`
};

// Generates the initial state for `swarm init`: ids, the root CA, join tokens and the first objects
// for the store. The first manager gets raft id 1 and a certificate signed directly by the new
// root. Nothing is written to disk, so a request that fails here leaves no trace.
// `advertise_address` is host:port. Errors: invalid if the request's network settings are bad.
Result<NewCluster> make_cluster(manager::InitRequest request,
                                const std::string& advertise_address) {
  base::RandomIds ids;
  const model::WallTime now = base::wall_now();
  SKEP_TRY_ASSIGN(const pki::KeyAndCertificate root, pki::make_root());
  const pki::CertificateOrder order{model::NodeId{ids.next()}, model::ClusterId{ids.next()},
                                    model::NodeRole::manager, request.spec.node_cert_expiry};
  SKEP_TRY_ASSIGN(pki::NodeCredentials credentials, pki::make_credentials(root, order, now));
  SKEP_TRY_ASSIGN(const identity::Digest digest, pki::certificate_digest(root.certificate_pem));
  SKEP_TRY_ASSIGN(const identity::Secret worker, pki::random_secret());
  SKEP_TRY_ASSIGN(const identity::Secret manager, pki::random_secret());

  model::Cluster cluster;
  cluster.id = order.cluster;
  cluster.spec = std::move(request.spec);
  cluster.ca_certificate_pem = root.certificate_pem;
  cluster.ca_key_pem = root.key_pem;
  cluster.worker_token = identity::JoinToken{digest, worker}.str();
  cluster.manager_token = identity::JoinToken{digest, manager}.str();
  if (!request.address_pools.empty()) cluster.address_pools = request.address_pools;
  if (request.subnet_size != 0) cluster.subnet_size = request.subnet_size;
  if (request.data_path_port != 0) cluster.data_path_port = request.data_path_port;
  SKEP_TRY(model::validate_cluster_networking(cluster));

  model::Node node;
  node.id = order.node;
  node.role = node.spec.role = model::NodeRole::manager;
  node.spec.availability = request.availability;
  node.manager = model::ManagerStatus{1, advertise_address, model::Reachability::reachable};
  node.certificate_expires_at = credentials.identity.expires_at;
  cluster.last_raft_id = node.manager->raft_id;
  return NewCluster{std::move(cluster), std::move(node), model::NetworkId{ids.next()},
                    std::move(credentials)};
}

}  // namespace

Lifecycle::Lifecycle(asio::any_io_executor loop, State& state, AddressBook& addresses,
                     Keyring& keyring, TaskHost& host, ManagerHost& manager, NodeSession& session)
    : loop_(std::move(loop)),
      state_(state),
      addresses_(addresses),
      keyring_(keyring),
      host_(host),
      manager_(manager),
      session_(session) {}

asio::awaitable<Status> Lifecycle::load() {
  SKEP_CO_TRY_ASSIGN(std::optional<StoredCredentials> stored,
                     stored_credentials(keyring_, addresses_, manager_, host_.agent()));
  if (!stored) {
    // This node is in no cluster. Remove any tasks left by an interrupted `swarm leave`.
    host_.agent().assign_nothing();
    host_.installed_plugins().take({});
    co_return Status{};
  }
  auto* plain = std::get_if<pki::NodeCredentials>(&*stored);
  if (plain && plain->identity.role == model::NodeRole::worker) {
    // A worker has a raft log only if it crashed right after its demotion. Remove the log: if it is
    // locked, the code below would make this worker wait for the managers' unlock key.
    if (manager_.has_log() || keyring_.has_log_key()) manager_.remove_log();
  }
  if (plain && !keyring_.log_is_locked()) co_return co_await resume(std::move(*plain));
  // This manager's keys are encrypted, so it must wait for `swarm unlock`. Load its addresses now
  // only to show them to the user; resume() loads them again after the unlock.
  SKEP_CO_TRY_ASSIGN(MembershipFile addresses, stored_addresses(addresses_));
  addresses_.set(std::move(addresses));
  state_.become_locked(std::move(*stored));
  base::log_warning("node", "this manager is locked: it waits for \"swarm unlock\"");
  co_return Status{};
}

asio::awaitable<Status> Lifecycle::resume(pki::NodeCredentials credentials) {
  SKEP_CO_TRY_ASSIGN(MembershipFile addresses, stored_addresses(addresses_));
  addresses_.set(std::move(addresses));
  addresses_.follow();
  addresses_.note();
  const bool is_manager = credentials.identity.role == model::NodeRole::manager;
  if (addresses_.get().managers.empty()) {
    const std::string& own = addresses_.get().advertise_address;
    if (!is_manager || own.empty())
      co_return lost_addresses(addresses_.path() + " names no manager");
    addresses_.set_managers({{credentials.identity.node, own}});
  }
  const bool knows_others =
      std::any_of(addresses_.get().managers.begin(), addresses_.get().managers.end(),
                  [&](const auto& known) { return known.node != credentials.identity.node; });
  // A manager without a raft log doesn't start its manager role here if it knows other managers,
  // because they must first decide whether it may rejoin.
  if (is_manager && (manager_.has_log() || !knows_others)) {
    // A raft log that can't be loaded isn't fatal: the node goes on managing its containers.
    const Status started = manager_.start(credentials);
    if (!started && !manager_.log_health().failed()) co_return started;
    // A sole manager must apply its whole log before serving, or writes acknowledged before the
    // restart would appear lost. With several managers this isn't needed, because every read first
    // waits for the store to catch up with the group.
    if (manager_.running() && manager_->alone()) {
      const Status ready = co_await manager_->ready();
      if (!ready && !manager_.log_health().failed()) co_return ready;
    }
  }
  session_.start(std::move(credentials));
  co_return Status{};
}

// --- joining a cluster

asio::awaitable<Result<model::NodeId>> Lifecycle::init(manager::InitRequest request) {
  SKEP_CO_TRY(state_.may_enter());
  SKEP_CO_TRY(model::validate_cluster_spec(request.spec));
  SKEP_CO_TRY_ASSIGN(MembershipFile addresses,
                     first_manager_addresses(request.listen_address, request.advertise_address,
                                             request.data_path_address));
  co_return co_await bootstrap(create_cluster(std::move(request), std::move(addresses)));
}

asio::awaitable<Result<model::NodeId>> Lifecycle::bootstrap(
    asio::awaitable<Result<model::NodeId>> steps) {
  state_.begin_entering();
  Result<model::NodeId> node = co_await std::move(steps);
  state_.end_entering();
  if (!node) {
    close();
    erase();
  }
  co_return node;
}

asio::awaitable<Result<model::NodeId>> Lifecycle::create_cluster(manager::InitRequest request,
                                                                 MembershipFile addresses) {
  const std::string& address = addresses.data_path_address;
  const bool is_implied = !request.spec.encrypt_networks.has_value() &&
                          model::is_public(model::Ipv4::parse(address).value_or(model::Ipv4()));
  if (is_implied) request.spec.encrypt_networks = true;
  if (request.spec.encrypt_networks.value_or(false)) {
    Status able = co_await host_.can_encrypt();
    if (able && is_implied) able = encryption_port_is_free();
    if (!able && is_implied) {
      able.error().message = address + " is a public address, and " + able.error().message +
                             "; or choose a private one with --advertise-addr, or use `skep swarm "
                             "init --encrypt-networks=false` if you trust that network";
    }
    SKEP_CO_TRY(able);
  }
  SKEP_CO_TRY_ASSIGN(NewCluster made,
                     make_cluster(std::move(request), addresses.advertise_address));
  erase();  // leftovers of an interrupted init
  if (made.cluster.spec.auto_lock_managers) {
    SKEP_CO_TRY_ASSIGN(const storage::UnlockKey key, storage::UnlockKey::random());
    made.cluster.unlock_key = key.text();
    keyring_.set_key(key);
  }
  made.node.description.routes = host_.description().routes;  // the ingress network avoids them
  addresses.managers = {{made.node.id, addresses.advertise_address}};
  addresses_.set(std::move(addresses));
  const auto founding = [cluster = made.cluster, node = made.node,
                         ingress = made.ingress](store::Draft& draft) {
    if (!draft.cluster()) requests::bootstrap_cluster(draft, cluster, node, ingress);
    return Status{};
  };
  SKEP_CO_TRY(manager_.start(made.credentials, founding));
  SKEP_CO_TRY(co_await manager_->ready());
  // The commit point: once the credentials are saved, a restarted skepd rejoins this cluster.
  SKEP_CO_TRY(persist(made.credentials));
  session_.start(std::move(made.credentials));
  SKEP_CO_TRY(co_await session_.wait_until_connected(kSessionWait));
  base::log_info("node",
                 "formed cluster " + made.cluster.id.str() + " as node " + made.node.id.str());
  co_return made.node.id;
}

asio::awaitable<Status> Lifecycle::join(manager::JoinRequest request) {
  const bool found = co_await find_managers(request.remote_addresses);
  if (found) co_return Status{};
  SKEP_CO_TRY(state_.may_enter());
  // Validate the request before a manager admits this node.
  MembershipFile addresses;
  SKEP_CO_TRY_ASSIGN(addresses.managers, managers_at(request.remote_addresses));
  addresses.listen_address = request.listen_address;
  if (!request.advertise_address.empty()) {
    SKEP_CO_TRY_ASSIGN(addresses.advertise_address,
                       choose_advertise_address(request.advertise_address));
  }
  SKEP_CO_TRY_ASSIGN(
      addresses.data_path_address,
      choose_data_path_address(request.data_path_address, addresses.advertise_address));
  state_.begin_entering();
  transport::JoinOrder order;
  order.remote_addresses = request.remote_addresses;
  order.data_path = model::Ipv4::parse(addresses.data_path_address).value_or(model::Ipv4());
  order.routes = host_.description().routes;
  order.token = request.token;
  order.availability = request.availability;
  auto credentials = co_await transport::obtain_certificate(loop_, std::move(order));
  state_.end_entering();
  if (!credentials) co_return fail(credentials.error());
  erase();  // leftovers of an interrupted init or restore
  addresses_.set(std::move(addresses));
  Status kept = keyring_.take_key_of(*credentials);
  if (kept) kept = persist(*credentials);
  if (!kept) {
    erase();
    co_return kept;
  }
  const bool is_manager = credentials->identity.role == model::NodeRole::manager;
  session_.start(std::move(*credentials));
  SKEP_CO_TRY(co_await session_.wait_until_connected(kSessionWait));
  if (is_manager) SKEP_CO_TRY(co_await wait_until_voter(kGroupWait));
  const Status granted = session_.data_path_granted();
  if (granted) co_return granted;
  SKEP_CO_TRY(co_await leave(/*force=*/true));
  co_return granted;
}

// Lets a worker that has lost contact with its managers look for them at the addresses `remotes`.
// Returns whether it got a session there. No join token is needed, because the certificates prove
// that both sides belong to the same cluster.
asio::awaitable<bool> Lifecycle::find_managers(std::vector<std::string> remotes) {
  const auto is_worker = [this] {
    return state_.member() && !state_.leaving() && !state_.entering() &&
           state_.identity().role == model::NodeRole::worker;
  };
  if (!is_worker() || session_.connected()) co_return false;
  Result<std::vector<agent::ManagerAddress>> named = managers_at(remotes);
  if (!named) co_return false;
  session_.start(state_.credentials(), std::move(*named));
  const Status found = co_await session_.wait_until_connected(kFindWait);
  if (!found && is_worker()) session_.start(state_.credentials());
  co_return found.has_value();
}

Status Lifecycle::persist(const pki::NodeCredentials& credentials) {
  SKEP_TRY(addresses_.save());
  addresses_.note();
  return keyring_.save_credentials(credentials);
}

asio::awaitable<Status> Lifecycle::wait_until_voter(std::chrono::seconds limit) {
  const auto end = base::mono_now() + limit;
  while (base::mono_now() < end && state_.member() && !state_.leaving()) {
    if (manager_.running() && manager_->votes()) co_return Status{};
    if (!state_.error().empty()) co_return fail(ErrorKind::denied, state_.error());
    co_await async::sleep_for(kGroupPoll);
  }
  co_return fail(ErrorKind::deadline, kJoinTimeoutMessage);
}

// --- leaving a cluster

Status Lifecycle::may_leave(bool force) const {
  if (state_.outside() || state_.leaving()) {
    return fail(ErrorKind::precondition, "This node is not part of a swarm");
  }
  const Locked* locked = state_.locked();
  if (locked && locked->unlocking) {
    return fail(ErrorKind::busy, "the node is being unlocked; try again");
  }
  if (locked && !force) {
    return fail(ErrorKind::precondition,
                "Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore "
                "this message.");
  }
  if ((manager_.running() || manager_.log_health().failed()) && !force) {
    return fail(ErrorKind::precondition,
                "You are attempting to leave the swarm on a node that is participating as a "
                "manager. " +
                    std::string(manager_.running() && manager_->alone()
                                    ? "Removing the last manager erases all current state of "
                                      "the swarm. "
                                    : "Demote it first, so that the others keep a quorum. ") +
                    "Use `--force` to ignore this message.");
  }
  return {};
}

asio::awaitable<Status> Lifecycle::leave(bool force) {
  SKEP_CO_TRY(may_leave(force));
  state_.begin_leaving();
  const bool last_manager = manager_.running() && manager_->alone();
  if (manager_.running() && !last_manager) co_await leave_group();
  if (!last_manager) co_await session_.announce_leave();
  close();
  // Remove the membership first, so that the daemon doesn't restart as a member if it dies now.
  erase();
  Status removed = co_await host_.agent().remove_all(kLeaveWait);
  host_.installed_plugins().take({});
  state_.end_leaving();
  co_return removed;
}

// Removes this manager from the raft group. Best effort: a forced leave goes on if this fails.
asio::awaitable<void> Lifecycle::leave_group() {
  const auto end = base::mono_now() + kLeaveGroupWait;
  const model::NodeId self = state_.identity().node;
  co_await manager_.hand_over(kLeaveGroupWait);
  if (!manager_.running()) co_return;
  const Result<std::string> asked = co_await manager_->write(manager::LeaveGroup{self});
  if (!asked) {
    base::log_warning("node", "leaving the group of managers: " + asked.error().message);
    co_return;
  }
  while (manager_.running() && manager_->in_group() && base::mono_now() < end) {
    co_await async::sleep_for(kGroupPoll);
  }
  // If the leader has changed, wait for the session to reconnect. The caller needs the session to
  // announce that this node leaves the cluster.
  while (session_.is_open() && !session_.connected() && base::mono_now() < end) {
    co_await async::sleep_for(kGroupPoll);
  }
}

void Lifecycle::close() {
  session_.close();
  manager_.close();
  manager_.clear_superseded();
  state_.become_outside();
}

void Lifecycle::erase() {
  keyring_.remove_credentials();
  addresses_.remove();
  manager_.remove_log();
  keyring_.set_key(std::nullopt);
}

}  // namespace skep::membership
