// Implements `swarm unlock`, and re-encrypts a manager's key files when the unlock key changes.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/swarm_lock.hpp"

#include <chrono>
#include <utility>

#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::membership {
namespace {

constexpr std::chrono::milliseconds kLockPoll{10};
// After an API call has changed the cluster's unlock key, the reply waits at most this long for
// this manager's key files to be re-encrypted. If that takes longer, it continues in the
// background.
constexpr std::chrono::seconds kLockWait{5};

}  // namespace

SwarmLock::SwarmLock(State& state, Keyring& keyring, ManagerHost& manager, Lifecycle& lifecycle,
                     ReconcileLoops& loops)
    : state_(state), keyring_(keyring), manager_(manager), lifecycle_(lifecycle), loops_(loops) {}

asio::awaitable<Status> SwarmLock::unlock(std::string text) {
  if (!state_.locked()) {
    SKEP_CO_TRY(manager_.require());
    co_return fail(ErrorKind::conflict, "swarm is not locked");
  }
  if (state_.locked()->unlocking || state_.leaving()) {
    co_return fail(ErrorKind::busy, "the node is busy; try again");
  }
  SKEP_CO_TRY_ASSIGN(const storage::UnlockKey key, storage::UnlockKey::parse(text));
  SKEP_CO_TRY_ASSIGN(pki::NodeCredentials credentials,
                     keyring_.unseal(state_.locked()->credentials, key));
  state_.locked()->unlocking = true;
  keyring_.set_key(key);
  const Status resumed = co_await lifecycle_.resume(std::move(credentials));
  if (!resumed) {
    // Undo the partial start and stay locked. locked() can't have become null during the wait
    // above, because `swarm leave` is rejected while an unlock runs.
    StoredCredentials stored = std::move(state_.locked()->credentials);
    lifecycle_.close();
    state_.become_locked(std::move(stored));
    keyring_.set_key(std::nullopt);
    co_return resumed;
  }
  base::log_info("node", "this manager is unlocked");
  loops_.role.wake();
  loops_.lock.wake();
  co_return Status{};
}

asio::awaitable<void> SwarmLock::run() {
  const auto report = [](const std::string& message) {
    base::log_warning("node", "the lock of this manager: " + message);
  };
  return loops_.lock.run([this] { return reconcile(); }, report);
}

asio::awaitable<Status> SwarmLock::reconcile() {
  while (!loops_.lock.stopped() && !state_.leaving() && !in_sync()) {
    SKEP_CO_TRY_ASSIGN(LockKey wanted, wanted_key());
    SKEP_CO_TRY(co_await change_key(std::move(wanted)));
  }
  co_return Status{};
}

// The unlock key that the cluster's state prescribes, or nullopt if there is none. Requires: a
// running Manager whose store contains the Cluster object.
Result<LockKey> SwarmLock::wanted_key() const {
  const std::string text = manager_->queue().store().cluster()->unlock_key;
  if (text.empty()) return LockKey();
  SKEP_TRY_ASSIGN(storage::UnlockKey key, storage::UnlockKey::parse(text));
  return LockKey(std::move(key));
}

// Whether the files on disk use the cluster's unlock key. Also true if there is no cluster state.
bool SwarmLock::in_sync() const {
  if (!manager_.running() || !state_.member() ||
      state_.identity().role != model::NodeRole::manager) {
    return true;
  }
  if (!manager_->queue().store().cluster()) return true;
  const Result<LockKey> wanted = wanted_key();
  return synced_start_ == manager_.starts() && wanted && keyring_.has_only(*wanted);
}

asio::awaitable<Status> SwarmLock::change_key(LockKey wanted) {
  // The node may be demoted or leave the cluster during each wait below. The code for those cases
  // deals with the key files itself, so don't touch them here.
  const uint64_t start = manager_.starts();
  const auto is_obsolete = [this, start] {
    return !manager_.running() || manager_.starts() != start || !state_.member();
  };
  synced_start_ = 0;
  const bool changes = !keyring_.has_only(wanted);
  if (changes) {
    // Delete the copies of the cluster's state, because they are encrypted with the old
    // unlock key. The class StateCopy will write a new backup.
    async::DiskQueue::Job remove_copy = [copy = manager_.copy_path(),
                                         older = manager_.before_upgrade_path()]() -> Status {
      for (const std::string& path : {copy, copy + ".tmp", older, older + ".tmp"})
        SKEP_TRY(storage::machine_files()->remove(path));
      return {};
    };
    SKEP_CO_TRY(co_await keyring_.disk().run(std::move(remove_copy)));
    if (is_obsolete()) co_return Status{};
    keyring_.add_key(wanted);
    SKEP_CO_TRY(co_await keyring_.save_in_background(state_.member()->newest()));
    if (is_obsolete()) co_return Status{};
  }
  const Status sealed = co_await manager_->set_unlock_key(wanted);
  if (is_obsolete()) co_return Status{};
  SKEP_CO_TRY(sealed);
  keyring_.set_key(wanted);
  // Save the TLS key (node.pem) again even if the unlock key seems unchanged. skepd may have
  // crashed during an earlier change, when the raft log's keys (raft.key) were already encrypted
  // with the new unlock key, but node.pem wasn't yet.
  if (changes || wanted)
    SKEP_CO_TRY(co_await keyring_.save_in_background(state_.member()->newest()));
  synced_start_ = start;
  if (changes) {
    base::log_info("node", wanted ? "this manager's disk is sealed with the swarm's unlock key"
                                  : "this manager's disk needs no unlock key any more");
  }
  co_return Status{};
}

asio::awaitable<void> SwarmLock::wait_until_in_sync() {
  const auto end = base::mono_now() + kLockWait;
  // Catch up with the leader first: a follower's store may not have the new unlock key yet.
  const Status seen = co_await manager_.fresh();
  while (seen && base::mono_now() < end && !loops_.lock.stopped()) {
    if (in_sync()) co_return;
    co_await async::sleep_for(kLockPoll);
  }
  base::log_warning("node",
                    "the lock has changed, but the change has not reached this manager's disk yet");
}

}  // namespace skep::membership
