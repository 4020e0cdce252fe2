// Keeps raft.copy, a recent backup of the cluster's state, for when no manager's log is readable.
//
// The file has the format of `snapshot save`, and needs none of the raft log's files. In a locked
// cluster its passphrase is the unlock key. It lacks the latest writes, so only the operator may
// decide to go back to it. raft.before-upgrade is the same for the state just before the last
// migration. Runs on the loop, and writes on a thread of its own.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/membership/manager_host.hpp"
#include "daemon/storage/archive.hpp"

namespace skep::membership {

// Takes a snapshot of the store, which is quick. The returned function writes it as an archive, on
// any thread. Requires: manager.store() isn't null.
std::function<Status(storage::ArchiveWriter::Sink)> archive_of(
    const ManagerHost& manager, std::optional<std::string> passphrase,
    storage::ArchiveWriter::Passphrase kind);

class StateCopy {
 public:
  // All references must outlive this object.
  StateCopy(asio::any_io_executor loop, const Keyring& keyring, const ManagerHost& manager)
      : keyring_(keyring), manager_(manager), woken_(std::move(loop)) {}

  // Keeps raft.copy, the backup of the cluster's state, up to date until stop() is called.
  asio::awaitable<void> run();
  void stop();

 private:
  bool has_clusters_key() const;
  asio::awaitable<Status> keep_state_before_upgrade();
  asio::awaitable<Status> update();
  // Returns false, and changes nothing, if the unlock key has changed meanwhile.
  asio::awaitable<Result<bool>> replace(
      std::string path, uint64_t expected_bytes,
      std::function<Status(storage::ArchiveWriter::Sink)> archive);

  const Keyring& keyring_;
  const ManagerHost& manager_;
  async::Signal woken_;
  std::optional<async::BlockingWork> disk_;       // a worker needs no thread
  manager::Queue::BeforeUpgrade before_upgrade_;  // until it is on the disk
  uint64_t copied_index_ = 0;
  std::chrono::nanoseconds copied_at_{};
  bool stopped_ = false;
};

}  // namespace skep::membership
