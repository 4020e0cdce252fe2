// Forces a new cluster, and saves and restores snapshots. The changes to the log itself are in
// daemon/manager/consensus/recovery.hpp.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/recovery.hpp"

#include <functional>
#include <memory>
#include <utility>

#include "core/base/text_file.hpp"
#include "core/base/time_text.hpp"
#include "core/raft/forced_group.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/manager/consensus/recovery.hpp"
#include "daemon/membership/advertise.hpp"
#include "daemon/membership/former_managers.hpp"
#include "daemon/membership/state_copy.hpp"
#include "daemon/storage/sqlite_log_store.hpp"
#include "daemon/transport/address.hpp"

namespace skep::membership {
namespace {

constexpr std::chrono::seconds kOwnSessionWait{20};
constexpr std::chrono::milliseconds kOwnSessionPoll{50};

Result<storage::Archive> read_copy(const std::string& path, const Keyring& keyring) {
  std::error_code error;
  const uintmax_t size = std::filesystem::file_size(path, error);
  if (error) return fail(ErrorKind::not_found, error.message());
  SKEP_TRY_ASSIGN(const auto file, storage::machine_files()->open(path));
  SKEP_TRY_ASSIGN(const std::string bytes, file->read(0, size));
  return storage::read_archive(bytes, keyring.passphrase());
}

// A snapshot may be sealed under a passphrase that begins with its file's byte order mark.
Result<storage::Archive> open_snapshot(std::string_view file,
                                       const std::optional<std::string>& passphrase) {
  Result<storage::Archive> archive = storage::read_archive(file, passphrase);
  if (archive || !passphrase || archive.error().kind != ErrorKind::denied) return archive;
  return storage::read_archive(file, std::string(model::kByteOrderMark) + *passphrase);
}

}  // namespace

Recovery::Recovery(std::string data_dir, State& state, AddressBook& addresses, Keyring& keyring,
                   ManagerHost& manager, NodeSession& session, Lifecycle& lifecycle)
    : data_dir_(std::move(data_dir)),
      state_(state),
      addresses_(addresses),
      keyring_(keyring),
      manager_(manager),
      session_(session),
      lifecycle_(lifecycle) {}

asio::awaitable<Result<model::NodeId>> Recovery::force_new_cluster(manager::InitRequest request) {
  const bool from_copy = manager_.log_health().corrupt();
  if (!from_copy) SKEP_CO_TRY(manager_.require());
  if (request.spec != model::ClusterSpec()) {
    co_return fail(
        ErrorKind::invalid,
        "a forced cluster keeps its settings: leave them out, and use `swarm update` afterwards");
  }
  if (!request.address_pools.empty() || request.data_path_port != 0) {
    co_return fail(
        ErrorKind::invalid,
        "a forced cluster keeps its address pools and its data path port: leave them out");
  }
  if (state_.leaving() || state_.entering()) {
    co_return fail(ErrorKind::precondition,
                   "This node is entering or leaving a swarm. Try again when it has finished.");
  }
  if (!from_copy && manager_.store() == nullptr) {
    co_return fail(
        ErrorKind::precondition,
        "This manager never finished joining, so it has no state to force a new cluster from: "
        "start another manager again, or restore a snapshot on a node outside the cluster.");
  }
  MembershipFile addresses = addresses_.get();
  if (!request.advertise_address.empty()) {
    SKEP_CO_TRY_ASSIGN(const std::string host, choose_advertise_address(request.advertise_address));
    SKEP_CO_TRY_ASSIGN(const transport::HostPort listen,
                       transport::parse_host_port(addresses.listen_address));
    addresses.advertise_address = transport::HostPort{host, listen.port}.str();
  }
  // Choose the address for overlay traffic (the data path address) again if the request gives one.
  // Also do so if it has been the same as the advertised address, so that the two stay the same.
  if (!request.data_path_address.empty() ||
      addresses_.get().advertise_address.starts_with(addresses.data_path_address + ":")) {
    SKEP_CO_TRY_ASSIGN(
        addresses.data_path_address,
        choose_data_path_address(request.data_path_address, addresses.advertise_address));
  }
  for (const agent::ManagerAddress& known : addresses.managers) {
    if (std::ranges::count(addresses.former_managers, known) == 0)
      addresses.former_managers.push_back(known);
  }
  const bool claims_anew = addresses.data_path_address != addresses_.get().data_path_address;
  SKEP_CO_TRY(force_group_of_one(addresses));
  addresses_.note();
  if (claims_anew) session_.start(state_.credentials());
  // Wait until this node has a session with its own manager, which proves that the manager is the
  // leader. Waiting on the Manager object is unsafe: a concurrent `swarm leave` may destroy it.
  SKEP_CO_TRY(co_await wait_for_own_session(kOwnSessionWait));
  co_return state_.identity().node;
}

Status Recovery::force_group_of_one(const MembershipFile& addresses) {
  base::RandomIds ids;
  manager_.close();
  const auto forced = [&]() -> Result<raft::Generation> {
    SKEP_TRY(addresses_.commit(addresses));
    if (manager_.log_health().corrupt()) SKEP_TRY(restore_log_from_copy());
    SKEP_TRY_ASSIGN(const auto log, storage::open_sqlite_log_store(manager_.log_path()));
    SKEP_TRY(manager::open_lock(*log, keyring_.keys()));
    const manager::Survivor survivor{state_.identity().node, addresses.advertise_address};
    return manager::force_group_of_one(*log, survivor, base::wall_now(), ids.next().low);
  };
  const Result<raft::Generation> generation = forced();
  // Restart the manager in any case: as the raft group's only member if forced() succeeded, and
  // otherwise with the old members. A failed start is reported and retried (log_health.hpp).
  const Status started = manager_.start_without_events(state_.credentials());
  if (!generation) return fail(generation.error());
  SKEP_TRY(started);
  state_.clear_error();
  base::log_warning("node", "forced a new cluster with this manager alone: generation " +
                                raft::text(*generation));
  return {};
}

// Rebuilds a corrupt raft log from raft.copy, the backup of the cluster's state, working in a
// temporary folder. raft.db is emptied first and replaced last. After a crash in between, the log
// therefore still counts as corrupt instead of looking usable, and the user can run the recovery
// again.
Status Recovery::restore_log_from_copy() {
  const Result<storage::Archive> copy = read_copy(manager_.copy_path(), keyring_);
  if (!copy) {
    return fail(ErrorKind::precondition,
                manager_.copy_path() + " can't be read either (" + copy.error().message +
                    "): use another manager, or restore a snapshot (skep swarm leave --force, then "
                    "skep snapshot restore FILE)");
  }
  const auto files = storage::machine_files();
  const std::string folder = data_dir_ + "/raft.new";
  const auto remove_all = [](const std::string& path) -> Status {
    std::error_code error;
    std::filesystem::remove_all(path, error);
    return error ? fail(ErrorKind::unavailable, path + ": " + error.message()) : Status();
  };
  SKEP_TRY(remove_all(folder));
  SKEP_TRY(files->make_folder(folder));
  SKEP_TRY_ASSIGN(auto log, storage::open_sqlite_log_store(folder + "/raft.db",
                                                           {.room = {.ballast_bytes = 0}}));
  const manager::Survivor self{state_.identity().node, addresses_.get().advertise_address};
  SKEP_TRY(
      manager::restore_group(*log, *copy, self, base::wall_now(), base::RandomIds().next().low));
  log.reset();
  SKEP_TRY(storage::replace_file(*files, manager_.log_path(), ""));
  SKEP_TRY(remove_all(data_dir_ + "/snapshots"));
  for (const char* name : {"/snapshots", "/raft.key", "/raft.db-wal", "/raft.db"}) {
    SKEP_TRY(files->rename(folder + name, data_dir_ + name));
    SKEP_TRY(files->sync_folder(data_dir_));
  }
  base::log_warning(
      "node", "the cluster goes back to its state of " + model::time_text(copy->manifest.saved_at));
  return remove_all(folder);
}

asio::awaitable<Status> Recovery::wait_for_own_session(std::chrono::seconds limit) {
  const auto end = base::mono_now() + limit;
  while (manager_.running() && state_.member()) {
    if (manager_->has_session(state_.identity().node)) co_return Status{};
    if (base::mono_now() >= end) break;
    co_await async::sleep_for(kOwnSessionPoll);
  }
  co_return fail(ErrorKind::deadline,
                 "The cluster was recovered, but this node has no session with it yet. The attempt "
                 "will continue in the background.");
}

// --- save and restore ----------------------------------------------------------------------

asio::awaitable<Result<storage::NamelessFile>> Recovery::save_snapshot(
    std::optional<std::string> passphrase) {
  SKEP_CO_TRY(manager_.require());
  SKEP_CO_TRY(co_await manager_->fresh());
  SKEP_CO_TRY(manager_.require());
  if (!manager_.store()) co_return fail(ErrorKind::unavailable, "the cluster does not exist yet");
  const auto archive = archive_of(manager_, passphrase, storage::ArchiveWriter::Passphrase::chosen);
  const auto made = std::make_shared<std::optional<storage::NamelessFile>>();
  const auto save_in = [archive, made](const std::string& folder) -> Status {
    SKEP_TRY_ASSIGN(storage::NamelessFile file, storage::NamelessFile::create(folder));
    SKEP_TRY(archive([&](std::string_view bytes) { return file.append(bytes); }));
    made->emplace(std::move(file));
    return {};
  };
  // With autolock, the cluster's keys must not reach the disk unencrypted, even in a deleted file.
  const store::Row<model::Cluster> cluster = manager_.store()->cluster();
  const bool in_memory = !passphrase && cluster && cluster->spec.auto_lock_managers;
  std::function<Status()> save = [save_in, folder = in_memory ? "/dev/shm" : data_dir_] {
    const Status saved = save_in(folder);
    // On a full disk the archive is kept in memory until the client has read it.
    return !saved && saved.error().kind == ErrorKind::exhausted ? save_in("/dev/shm") : saved;
  };
  SKEP_CO_TRY(co_await archive_work_.run(std::move(save)));
  co_return std::move(**made);
}

asio::awaitable<Result<model::NodeId>> Recovery::restore_snapshot(manager::RestoreRequest request) {
  SKEP_CO_TRY(state_.may_enter());
  SKEP_CO_TRY_ASSIGN(MembershipFile addresses,
                     first_manager_addresses(request.listen_address, request.advertise_address));
  co_return co_await lifecycle_.bootstrap(restore(std::move(request), std::move(addresses)));
}

asio::awaitable<Result<model::NodeId>> Recovery::restore(manager::RestoreRequest request,
                                                         MembershipFile addresses) {
  base::RandomIds ids;
  const manager::Survivor self{model::NodeId{ids.next()}, addresses.advertise_address};
  const auto random = ids.next().low;
  lifecycle_.erase();  // leftovers of an interrupted init or restore
  const auto made = std::make_shared<manager::RestoredGroup>();
  std::function<Status()> work = [request, self, random, made,
                                  log_path = manager_.log_path()]() -> Status {
    SKEP_TRY_ASSIGN(const storage::Archive archive,
                    open_snapshot(*request.file, request.passphrase));
    SKEP_TRY_ASSIGN(const auto log, storage::open_sqlite_log_store(log_path));
    SKEP_TRY_ASSIGN(*made, manager::restore_group(*log, archive, self, base::wall_now(), random));
    return {};
  };
  SKEP_CO_TRY(co_await archive_work_.run(std::move(work)));
  for (const auto& [node, address] : made->former_managers)
    addresses.former_managers.push_back({node, address});
  SKEP_CO_TRY(co_await require_silence(addresses.former_managers, made->credentials));
  addresses.managers = {{self.node, addresses.advertise_address}};
  addresses_.set(std::move(addresses));
  const pki::NodeCredentials& credentials = made->credentials;
  keyring_.set_key(made->unlock_key);
  SKEP_CO_TRY(manager_.start_without_events(credentials));
  SKEP_CO_TRY(co_await manager_->ready());
  // The commit point: once the credentials are saved, a restarted skepd rejoins this cluster.
  SKEP_CO_TRY(lifecycle_.persist(credentials));
  base::log_warning("node", "restored cluster " + credentials.identity.cluster.str() +
                                " from a snapshot, as node " + self.node.str() + ": generation " +
                                raft::text(manager_->generation()));
  session_.start(credentials);
  // From here on a failure is only logged. It is too late to undo the restore, because other nodes
  // may already have connected to this manager.
  const Status connected = co_await wait_for_own_session(kOwnSessionWait);
  if (!connected) base::log_warning("node", connected.error().message);
  co_return self.node;
}

}  // namespace skep::membership
