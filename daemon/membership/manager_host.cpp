// Starts and stops this node's Manager object, and handles failures of its raft log.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/manager_host.hpp"

#include <fmt/core.h>

#include <utility>

#include "core/raft/forced_group.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::membership {
namespace {

namespace fs = std::filesystem;

constexpr std::chrono::milliseconds kHandOverPoll{5};

// Fails if the raft log's SQLite WAL file is missing or truncated. SQLite would silently go back to
// the last checkpoint, so the manager would forget votes and services, and the nodes would remove
// those services' containers.
//
// The WAL is padded to over 4 MiB. If the disk had no room for that, it consists of whole frames.
// So a smaller file that ends inside a frame was cut short. Sizes: sqlite.org/fileformat2.html.
Status check_latest_writes(const std::string& log_path) {
  constexpr uintmax_t kPaddedBytesMin = 4 << 20, kWalHeaderBytes = 32, kWalFrameBytes = 24 + 4096;
  const auto size_of = [](const std::string& path) -> uintmax_t {
    std::error_code missing;
    const uintmax_t bytes = fs::file_size(path, missing);
    return missing ? 0 : bytes;
  };
  const std::string wal = log_path + "-wal";
  const uintmax_t bytes = size_of(wal);
  // The operator can accept the lost writes by truncating the WAL to `whole` bytes, as the error
  // explains; this check then passes. Normally that just cuts off the partial last frame. If even
  // the header is incomplete, `whole` is 1. That size works as a marker, because SQLite ignores a
  // one-byte WAL and real damage never produces such a file.
  const uintmax_t whole =
      bytes < kWalHeaderBytes ? 1 : bytes - (bytes - kWalHeaderBytes) % kWalFrameBytes;
  if (size_of(log_path) == 0 || bytes >= kPaddedBytesMin || bytes == whole) return {};
  return fail(ErrorKind::internal,
              fmt::format("{} is missing or cut short, so the latest writes may be lost (the only "
                          "manager can go on without them: `truncate -s {} {}`, and restart skepd)",
                          wal, whole, wal));
}

// The error for a raft log that opens, but whose entries or snapshot only a newer version of skep
// can understand.
Error too_old_for(const Error& why) {
  return {why.kind, "this skep is too old to be a manager of its cluster (" + why.message +
                        "): install the version that the other managers run and restart skepd"};
}

}  // namespace

ManagerHost::ManagerHost(asio::io_context& loop, std::filesystem::path data_dir, State& state,
                         const AddressBook& addresses, const Keyring& keyring,
                         ReconcileLoops& loops)
    : loop_(loop),
      data_dir_(std::move(data_dir)),
      state_(state),
      addresses_(addresses),
      keyring_(keyring),
      loops_(loops) {}

Status ManagerHost::require() const {
  if (state_.locked()) return fail(ErrorKind::precondition, std::string(manager::kLockedMessage));
  if (manager_) return {};
  if (log_health_.failed()) return fail(ErrorKind::unavailable, log_health_.message());
  if (state_.member()) {
    return fail(ErrorKind::precondition,
                "This node is not a swarm manager. Worker nodes can't be used to view or modify "
                "cluster state. Please run this command on a manager node or promote the current "
                "node to a manager.",
                ErrorReason::not_a_manager);
  }
  return fail(
      ErrorKind::precondition,
      "This node is not a swarm manager. Use \"docker swarm init\" or \"docker swarm join\" "
      "to connect this node to swarm and try again.",
      ErrorReason::not_a_manager);
}

const store::Store* ManagerHost::store() const {
  if (state_.locked() || !manager_ || !manager_->queue().store().cluster()) return nullptr;
  return &manager_->queue().store();
}

asio::awaitable<Status> ManagerHost::fresh() {
  if (state_.locked()) co_return require();
  if (!manager_) co_return Status{};
  co_return co_await manager_->fresh();
}

manager::ManagerOptions ManagerHost::manager_options(const pki::NodeCredentials& credentials) {
  manager::ManagerOptions options;
  options.log_path = log_path();
  options.credentials = credentials;
  options.listen_address = addresses_.get().listen_address;
  options.advertise_address = addresses_.get().advertise_address;
  options.own_address = own_address(addresses_.get().listen_address);
  options.on_superseded = [this](raft::Generation present, const std::string& address) {
    supersede(present);
    on_successor_(address);
  };
  options.unlock_keys = keyring_.keys();
  options.lock_changed = [this] { loops_.lock.wake(); };
  options.images_changed = images_changed_;
  options.cluster_changed = [this] { cluster_changes_.notify(); };
  options.more_routes = image_routes_;
  return options;
}

Status ManagerHost::start(const pki::NodeCredentials& credentials,
                          manager::Queue::Request founding) {
  manager::ManagerOptions options = manager_options(credentials);
  if (founding) SKEP_TRY(manager::Manager::create_group(options));
  const model::NodeId node = credentials.identity.node;
  // Report a failed write to the raft log as `unavailable`: a retry may succeed if the log is
  // intact. A log entry that is too new for this version of skep is a permanent error instead.
  options.log_failed = [this, node](const Error& why) {
    const bool too_new = why.kind == ErrorKind::unimplemented;
    log_failed(node, too_new ? too_old_for(why) : Error{ErrorKind::unavailable, why.message});
  };
  Result<manager::OpenLog> log =
      check_latest_writes(log_path()).and_then([&] { return manager::Manager::open_log(options); });
  if (!log) {
    log_failed(node, log.error());
    return fail(log.error());
  }
  Result<std::unique_ptr<manager::Manager>> started =
      manager::Manager::start(loop_, std::move(options), std::move(*log), std::move(founding),
                              [this](const manager::Control::ClusterEvent& event) {
                                if (events_muted_) return;
                                const auto sinks = sinks_;  // a sink may unsubscribe
                                for (const auto& [id, sink] : sinks) sink(event);
                              });
  if (!started) {
    const ErrorKind kind = started.error().kind;
    if (kind == ErrorKind::internal) log_failed(node, started.error());
    if (kind == ErrorKind::unimplemented) log_failed(node, too_old_for(started.error()));
    return fail(started.error());
  }
  manager_ = std::move(*started);
  log_health_.clear();
  ++starts_;
  cluster_changes_.notify();
  node_ = node;
  loops_.lock.wake();
  images_changed_();
  return {};
}

// Like start(), but publishes no events while the raft log is replayed. This is for a restart of
// the manager: those events were published when the log's entries were first applied.
Status ManagerHost::start_without_events(const pki::NodeCredentials& credentials) {
  events_muted_ = true;
  Status started = start(credentials);
  events_muted_ = false;
  return started;
}

asio::awaitable<void> ManagerHost::hand_over(std::chrono::milliseconds limit) {
  const auto end = base::mono_now() + limit;
  const model::NodeId self = node_;
  manager_->hand_over();
  while (manager_ && manager_->leader() == self && base::mono_now() < end) {
    co_await async::sleep_for(kHandOverPoll);
  }
}

// Destroys the Manager, but frees the objects in its store on another thread. Freeing a million of
// them here would stall the node's other work.
void ManagerHost::close() {
  if (!manager_) return;
  std::shared_ptr<const store::View> rows = manager_->queue().store().snapshot();
  manager_.reset();
  cluster_changes_.notify();
  freeing_ = std::jthread([gone = std::move(rows)] {});
}

// Stops this manager, because another manager has run `--force-new-cluster` and so excluded it. Its
// raft log stays on disk until a manager of the new cluster tells this node that it is now a
// worker; RoleKeeper then removes the log.
void ManagerHost::supersede(raft::Generation present) {
  superseded_ = true;
  close();
  state_.set_error(
      "A new cluster was forced without this manager (generation " + raft::text(present) +
      "). It becomes a worker once a manager of that cluster tells it so; if it was removed, "
      "leave with --force and join again.");
  base::log_error("node", state_.error());
}

Status ManagerHost::replace_log(raft::RaftId member, raft::Generation generation) {
  close();
  remove_log();
  const Status made =
      manager::Manager::prepare(manager_options(state_.credentials()), member, generation);
  if (!made) remove_log();  // a partial log would look like one that lost its content
  return made;
}

void ManagerHost::remove_log() {
  log_health_.clear();
  images_changed_();
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(data_dir_, error)) {
    const std::string name = entry.path().filename().string();
    if (!name.starts_with("raft.") && name != "snapshots") continue;
    std::error_code failed;
    fs::remove_all(entry.path(), failed);
    if (failed) base::log_error("node", entry.path().string() + ": " + failed.message());
  }
  if (error) base::log_error("node", data_dir_.string() + ": " + error.message());
}

// Records that the raft log has failed, and wakes RoleKeeper's loop, which handles the failure. The
// Manager can't be closed here, because the Manager itself may be the caller.
void ManagerHost::log_failed(model::NodeId node, const Error& why) {
  log_health_.record_failure(node, why, base::mono_now());
  base::log_error("node", log_health_.message());
  loops_.role.wake();
}

Status ManagerHost::recover_log() {
  if (manager_) {
    base::log_warning("node", "this manager steps down");
    close();
  }
  if (log_health_.damaged()) return {};
  if (!log_health_.retry_due(base::mono_now())) {
    return fail(ErrorKind::unavailable, "waiting to read the raft log again");
  }
  SKEP_TRY(start(state_.credentials()));
  log_health_.record_recovery(base::mono_now());
  base::log_info("node", "the raft log was read again and is intact: this manager is back");
  return {};
}

}  // namespace skep::membership
