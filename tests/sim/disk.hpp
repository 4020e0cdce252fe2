// A simulated manager's disk, as seen by its process.
//
// Any log that can store a Persist on a device that loses unflushed writes can implement this. A
// job is begun, then advanced until it is durable. The power may fail between any two calls. Only
// one job runs at a time. After the first failure the process must load again.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "core/raft/types.hpp"
#include "tests/sim/device.hpp"

namespace skep::sim {

struct Contents {
  raft::RaftId member;
  raft::Incarnation incarnation;
  raft::Restored restored;
  std::string state;  // of the state machine at restored.snapshot; empty at index 0
};

struct SaveSnapshot {
  raft::SnapshotPointer at;
  std::string state;
  uint64_t keep_entries = 0;  // before its index
};

class Disk {
 public:
  virtual ~Disk() = default;

  // Creates and flushes a new member's log.
  virtual Status format(raft::RaftId member, raft::Incarnation incarnation,
                        const raft::SnapshotPointer& first) = 0;
  // Reads the state at startup; nullopt on a blank disk. A torn last record is dropped. Other
  // damage is ErrorKind::internal, and a temporarily unreadable disk is `unavailable`.
  virtual Result<std::optional<Contents>> load() = 0;

  // Requires: load or format was called.
  virtual Status begin(const raft::Persist& batch) = 0;
  virtual Status begin(const SaveSnapshot& snapshot) = 0;
  // Returns true once the whole job is durable. Otherwise call again.
  virtual Result<bool> advance() = 0;

  // Stores part of an incoming snapshot, which is lost in a crash.
  virtual raft::ChunkStored store(const raft::StoreChunk& chunk) = 0;
  // Reads at most `bytes_max` bytes of the current snapshot.
  virtual raft::ChunkRead read(const raft::ReadChunk& wanted, size_t bytes_max) = 0;
  // The installed snapshot's content. Requires: a snapshot at that index exists.
  virtual const std::string& state() const = 0;

  virtual void lose_power(Random& random) = 0;
  virtual void wipe() = 0;
  // Flips a bit in a record that is followed by intact ones. Returns false if there is none.
  virtual bool rot(Random& random) = 0;
  virtual DeviceFaults& faults() = 0;
};

// Appends a checksum to a state, so that a damaged snapshot can be detected.
std::string sealed(std::string state);
bool is_sound(std::string_view sealed_state);

}  // namespace skep::sim
