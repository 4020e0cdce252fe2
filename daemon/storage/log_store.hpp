// The interface between raft and the disk.
//
// A LogStore holds one manager's raft log: its identity, term and vote, entries, last snapshot and
// any incoming snapshot. Each call that writes the log is one transaction and one flush. On
// success, all of it survives a power loss. On failure, none of it is reliable and all later writes
// fail too (broken()), because a retried flush may "succeed" with the data lost. To recover, reopen
// and load the store. Failures that don't touch the log (a snapshot file, a rejected call) don't
// break it.
//
// No call takes long, regardless of the state's size: long work is split over many calls, so the
// caller can do urgent work in between. Calls block on the disk and come from one thread at a time:
// the storage thread (persister.hpp) or, before that exists, the one that opened the store.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/raft/types.hpp"
#include "daemon/storage/disk_room.hpp"
#include "daemon/storage/key_file.hpp"

namespace skep::storage {

// Which manager and cluster the log belongs to. Set at creation; only the generation may change.
struct Identity {
  model::ClusterId cluster;
  model::NodeId node;
  raft::RaftId member;
  raft::Incarnation incarnation;
  raft::Generation generation;
  bool operator==(const Identity&) const = default;
};

struct Snapshot {
  raft::SnapshotPointer at;
  std::string state;  // the state machine's; empty at index 0
};

struct Loaded {
  Identity identity;
  raft::HardState hard_state;
  Snapshot snapshot;                 // index 0 until the first one is saved
  std::vector<raft::Entry> entries;  // in order, without gaps

  // The input for Raft::start. The entries' bytes are shared, not copied.
  raft::Restored restored() const { return {hard_state, snapshot.at, entries}; }
};

class LogStore {
 public:
  virtual ~LogStore() = default;

  // Creates a new member's log. ErrorKind::conflict if one exists.
  virtual Status initialise(const Identity& identity, const raft::Configuration& first) = 0;
  // Returns nullopt if initialise was never called. Verifies every row and snapshot chunk, and
  // checks for gaps between entries and for missing durable data. Discards any received snapshot
  // that wasn't installed. Errors: ErrorKind::internal for corruption, naming the row or file
  // (retrying won't help); unavailable or exhausted for the disk's current state;
  // ErrorKind::precondition while locked().
  virtual Result<std::optional<Loaded>> load() = 0;

  // Atomically installs a received snapshot, truncates, appends and stores the hard state.
  // Requires: a prior initialise, or a load that found a log; `install` is a snapshot whose last
  // chunk was stored.
  virtual Status persist(const raft::Persist& batch) = 0;
  // Like persist(), and sets the raft group's generation in the same transaction. Call only while
  // raft isn't running on this log.
  virtual Status persist_with_generation(raft::Generation generation,
                                         const raft::Persist& batch) = 0;

  // Writes a local snapshot in pieces of any size. It takes effect only at finish_snapshot, which
  // replaces the previous one. Entries remain until `compact`, so the snapshot is durable before
  // they are deleted. One at a time; begin_snapshot discards an unfinished one. finish_snapshot
  // fails with ErrorKind::conflict if a newer snapshot was received meanwhile.
  virtual Status begin_snapshot(const raft::SnapshotPointer& at) = 0;
  virtual Status append_snapshot(std::string_view bytes) = 0;
  virtual Status finish_snapshot() = 0;

  // Deletes one batch of the entries up to and including `through`. Returns false while more
  // remain. ErrorKind::precondition if the snapshot does not cover them.
  virtual Result<bool> compact(raft::Index through) = 0;

  // read_chunk() reads a piece of a snapshot for a follower; store_chunk() stores one from the
  // leader. Raft never sees their errors: Persister just tells it that nothing was read or stored.
  virtual Result<raft::ChunkRead> read_chunk(const raft::ReadChunk& read) = 0;
  virtual Result<raft::ChunkStored> store_chunk(const raft::StoreChunk& chunk) = 0;

  // Deferred maintenance: checkpoints the write-ahead log, checks free space and drops unused keys.
  // Call it when nothing is waiting for the disk. After a failure the store accepts no more writes.
  virtual Status tidy() = 0;
  // The disk's free space as of the last tidy().
  virtual DiskSpace room() const = 0;

  // Whether the log still needs its unlock key. Until then, only unlock(), locked() and room() may
  // be called, and load() fails.
  virtual bool locked() const = 0;
  // Unlocks the encrypted log. Errors: denied for a wrong key, conflict if it isn't locked.
  virtual Status unlock(const UnlockKey& key) = 0;
  // Makes future starts require `key` (nullopt: no key), and encrypts new writes with a new data
  // key. Existing data keeps the old key until a snapshot replaces it.
  virtual Status set_unlock_key(const std::optional<UnlockKey>& key) = 0;
  // Whether `key` is the unlock key that will be needed to open the log at the next start.
  virtual bool has_unlock_key(const std::optional<UnlockKey>& key) const = 0;
  // Whether data on disk may still be encrypted with a data key that set_unlock_key() has replaced.
  virtual bool has_old_keys() const = 0;

  // Why the store no longer accepts writes, or nullopt if it is healthy.
  virtual std::optional<Error> broken() const = 0;
};

}  // namespace skep::storage
