// Periodically backs up the cluster's state to raft.copy. A thread writes a temporary file. The
// event loop orders its renaming, because only it knows whether the unlock key has changed.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/state_copy.hpp"

#include "core/store/state_codec.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/base/log.hpp"

namespace skep::membership {
namespace {

using storage::ArchiveWriter;

constexpr std::chrono::seconds kCopyPoll{1};
constexpr std::chrono::seconds kCopyPause{5};
// Limits the average disk bandwidth for writing raft.copy, the backup of the cluster's state. The
// larger the state, the less often it is written.
constexpr uint64_t kCopyBytesPerSecond = 256 << 10;
// The copy is flushed after this many bytes. One large flush would stall the raft log's flushes.
constexpr uint64_t kCopyFlushBytes = 4 << 20;

Status write_copy(const std::string& path, uint64_t expected_bytes,
                  const std::function<Status(ArchiveWriter::Sink)>& archive) {
  const auto files = storage::machine_files();
  SKEP_TRY_ASSIGN(const uint64_t free_bytes, files->free_bytes(storage::folder_of(path)));
  if (free_bytes <= 2 * expected_bytes) return fail(ErrorKind::exhausted, "the disk is full");
  SKEP_TRY_ASSIGN(const auto file, files->create(path));
  uint64_t size = 0;
  SKEP_TRY(archive([&](std::string_view bytes) -> Status {
    SKEP_TRY(file->write(size, bytes));
    size += bytes.size();
    return size % kCopyFlushBytes < bytes.size() ? file->sync() : Status();
  }));
  return file->sync();
}

std::function<Status(ArchiveWriter::Sink)> archive_of_state(
    const ManagerHost& manager, raft::Index index, const std::shared_ptr<const store::State>& state,
    const std::optional<std::string>& passphrase, ArchiveWriter::Passphrase kind) {
  const storage::ArchiveManifest manifest{manager.store()->cluster()->id, manager->generation(),
                                          index, manager->queue().member().raft().term(),
                                          base::wall_now()};
  return [=](ArchiveWriter::Sink sink) -> Status {
    SKEP_TRY_ASSIGN(ArchiveWriter writer,
                    ArchiveWriter::begin(manifest, passphrase, std::move(sink), kind));
    SKEP_TRY(store::encode(*state, [&](std::string_view bytes) { return writer.append(bytes); }));
    return writer.finish();
  };
}

}  // namespace

std::function<Status(ArchiveWriter::Sink)> archive_of(const ManagerHost& manager,
                                                      std::optional<std::string> passphrase,
                                                      ArchiveWriter::Passphrase kind) {
  const store::Store& present = *manager.store();
  return archive_of_state(manager, {present.applied_index()},
                          std::make_shared<const store::State>(present.dump()), passphrase, kind);
}

asio::awaitable<void> StateCopy::run() {
  while (!stopped_) {
    Status updated = co_await keep_state_before_upgrade();
    if (updated) updated = co_await update();
    if (!updated) base::log_warning("node", "updating raft.copy: " + updated.error().message);
    const std::chrono::nanoseconds pause =
        updated ? base::until_next(kCopyPoll) : std::chrono::minutes(1);
    if (!stopped_) co_await woken_.changed_within(pause);
  }
}

void StateCopy::stop() {
  stopped_ = true;
  woken_.notify();
}

// Whether the keyring has exactly the cluster's unlock key. False if there is no store, or during a
// key change.
bool StateCopy::has_clusters_key() const {
  return manager_.store() != nullptr && keyring_.keys().size() == 1 &&
         keyring_.passphrase().value_or("") == manager_.store()->cluster()->unlock_key;
}

asio::awaitable<Status> StateCopy::keep_state_before_upgrade() {
  if (!has_clusters_key()) co_return Status();
  if (auto later = manager_->queue().take_before_upgrade(); later.state)
    before_upgrade_ = std::move(later);
  if (!before_upgrade_.state) co_return Status();
  const std::string path = manager_.before_upgrade_path();
  const auto archive = archive_of_state(manager_, before_upgrade_.index, before_upgrade_.state,
                                        keyring_.passphrase(), ArchiveWriter::Passphrase::random);
  SKEP_CO_TRY_ASSIGN(const bool is_kept, co_await replace(path, 0, archive));
  if (!is_kept) co_return Status();
  before_upgrade_ = {};
  base::log_info("node", "the state from before the upgrade is in " + path);
  co_return Status();
}

asio::awaitable<Status> StateCopy::update() {
  if (!has_clusters_key()) co_return Status();
  const std::string path = manager_.copy_path();
  const auto size = std::make_shared<std::optional<uint64_t>>();
  async::DiskQueue::Job measure = [size, path] {
    std::error_code missing;
    *size = std::filesystem::file_size(path, missing);
    if (missing) size->reset();
    return Status();
  };
  SKEP_CO_TRY(co_await keyring_.disk().run(std::move(measure)));
  if (!has_clusters_key()) co_return Status();
  const uint64_t index = manager_.store()->applied_index();
  const uint64_t bytes = size->value_or(0);
  const auto due = copied_at_ + kCopyPause + std::chrono::seconds(bytes / kCopyBytesPerSecond);
  if (size->has_value() && (index == copied_index_ || base::mono_now() < due)) co_return Status();

  const auto archive =
      archive_of(manager_, keyring_.passphrase(), ArchiveWriter::Passphrase::random);
  SKEP_CO_TRY_ASSIGN(const bool is_replaced, co_await replace(path, bytes, archive));
  if (!is_replaced) co_return Status();
  copied_index_ = index;
  copied_at_ = base::mono_now();
  co_return Status();
}

asio::awaitable<Result<bool>> StateCopy::replace(
    std::string path, uint64_t expected_bytes, std::function<Status(ArchiveWriter::Sink)> archive) {
  const uint64_t start = manager_.starts();
  const std::optional<std::string> passphrase = keyring_.passphrase();
  const std::string temporary = path + ".tmp";
  std::function<Status()> write = std::bind_front(write_copy, temporary, expected_bytes, archive);
  if (!disk_) disk_.emplace();
  const Status written = co_await disk_->run(std::move(write));
  if (!written || !has_clusters_key() || manager_.starts() != start ||
      keyring_.passphrase() != passphrase) {
    async::DiskQueue::Job discard = [temporary] {
      return storage::machine_files()->remove(temporary);
    };
    SKEP_CO_TRY(co_await disk_->run(std::move(discard)));
    co_return written.map([] { return false; });
  }
  // Freeing the old copy's blocks is slow. Keep it open across the rename, so that they are freed
  // when the disk thread closes it, and not while the event loop waits.
  const auto old = std::make_shared<Result<std::unique_ptr<storage::File>>>();
  async::DiskQueue::Job rename = [old, temporary, path] {
    const auto files = storage::machine_files();
    *old = files->open(path);
    return files->rename(temporary, path);
  };
  SKEP_CO_TRY(co_await keyring_.disk().run(std::move(rename)));
  std::function<Status()> finish = [old, path] {
    if (*old) (*old)->reset();
    return storage::machine_files()->sync_folder(storage::folder_of(path));
  };
  SKEP_CO_TRY(co_await disk_->run(std::move(finish)));
  co_return true;
}

}  // namespace skep::membership
