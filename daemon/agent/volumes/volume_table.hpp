// The table of this node's volumes, kept in memory and in agent.db, with a lock for each volume.
//
// A change that can't be persisted isn't applied in memory either, because an operation reported as
// failed must not take effect later. Errors: the database's. Runs on the event loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/agent/volumes/volumes.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/base/log.hpp"

namespace skep::agent {

// A spare copy also has a label, which is all that users see of a mark, and all that skep 1.0 has stored.
inline data::Mark mark_of(const StoredVolume& row) {
  data::Mark mark = row.data;
  if (row.labels.contains(kSpareVolumeLabel)) mark.state = data::Mark::State::spare;
  return mark;
}
inline void set_mark(StoredVolume& row, data::Mark mark) {
  row.labels.erase(kSpareVolumeLabel);
  if (mark.state == data::Mark::State::spare) row.labels[kSpareVolumeLabel] = "";
  row.data = std::move(mark);
}

class VolumeTable {
 public:
  using Rows = std::map<std::string, StoredVolume, std::less<>>;

  // The references must outlive this object.
  VolumeTable(asio::any_io_executor loop, AgentDb& db, async::BlockingWork& disk)
      : db_(db), disk_(disk), locks_(std::move(loop)) {}

  // Reads the volumes' rows from agent.db. Call it once, before any other method.
  Status load() {
    SKEP_TRY_ASSIGN(const std::vector<StoredVolume> volumes, db_.volumes());
    for (const StoredVolume& volume : volumes) rows_.emplace(volume.name, volume);
    return {};
  }

  const Rows& all() const { return rows_; }
  // Requires: the row exists.
  const StoredVolume& at(const std::string& name) const { return rows_.at(name); }
  // Returns the record of the volume `name`, or null if there is none.
  const StoredVolume* find(std::string_view name) const {
    const auto found = rows_.find(name);
    return found == rows_.end() ? nullptr : &found->second;
  }

  // Locks the volume `name`. The lock keeps other coroutines from changing the volume's record
  // while the caller waits for the driver.
  asio::awaitable<async::NameLocks::Guard> lock(const std::string& name) {
    return locks_.hold(name);
  }
  bool is_locked(const std::string& name) const { return locks_.is_held(name); }

  // Persists the row. Use it before an action that needs the row. The row in memory changes at once,
  // so that nobody acts on the old one while the disk is slow, and changes back if the write fails.
  // Requires: the caller holds the volume's lock.
  asio::awaitable<Status> commit(StoredVolume row) {
    std::optional<StoredVolume> before;
    if (find(row.name)) before = at(row.name);
    const Status kept = keep(row);
    if (!kept) co_return kept;
    const Status written = co_await db_.disk().confirm(kept);
    if (written) co_return written;
    unwritten_.erase(row.name);
    if (before) correct(*before);
    if (!before) rows_.erase(row.name);
    co_return written;
  }
  // Like commit(), but doesn't wait for a slow disk. Use it to record what has already happened.
  Status keep(StoredVolume row) {
    SKEP_TRY(db_.put(row));
    const std::string name = row.name;
    unwritten_.erase(name);
    rows_.insert_or_assign(name, std::move(row));
    if (on_kept) on_kept(name);
    return {};
  }
  // Stores the row. Unlike keep(), updates it in memory even if the database write fails;
  // retry_writes() then repeats the write.
  void correct(StoredVolume row) {
    rows_.insert_or_assign(row.name, row);
    const Status kept = keep(row);
    if (db_.disk().is_behind()) unwritten_.insert(row.name);  // the write may yet fail
    if (kept) return;
    base::log_error("agent", "volume " + row.name + ": " + kept.error().message);
    unwritten_.insert(row.name);
  }
  void retry_writes() {
    for (const std::string& name : std::exchange(unwritten_, {})) correct(at(name));
  }
  Status forget(std::string name) {
    SKEP_TRY(db_.remove_volume(name));
    unwritten_.erase(name);
    rows_.erase(name);
    return {};
  }
  // Makes earlier writes durable against power loss.
  asio::awaitable<void> to_disk() { return db_.checkpoint(disk_); }
  // The queue for other small files of the volumes.
  async::DiskQueue& disk_queue() { return db_.disk(); }

  std::function<void(const std::string& name)> on_kept;  // called after each write of a row

 private:
  AgentDb& db_;
  async::BlockingWork& disk_;
  async::NameLocks locks_;
  Rows rows_;
  std::set<std::string> unwritten_;  // rows that are stale in agent.db
};

}  // namespace skep::agent
