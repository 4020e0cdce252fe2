// The simulator's Persister: a write takes virtual time instead of a thread.
//
// A write that hasn't finished when its process ends is lost. No run is long enough for a snapshot;
// skep_sim covers those, and disks that fail.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/storage/persister.hpp"
#include "tests/sim/cluster/machines.hpp"

namespace skep::storage {
namespace {

void not_simulated() {
  SKEP_ASSERT(false, "snapshots and the swarm lock are not simulated");
}

}  // namespace

Persister::Persister(boost::asio::io_context& loop, std::unique_ptr<LogStore> store,
                     SpaceChanged space_changed)
    : loop_(loop), store_(std::move(store)), space_changed_(std::move(space_changed)) {
  look_around();
}

// A full disk still has its reserve, so no write fails.
void Persister::look_around() {
  auto& machines = sim::cluster::Machines::get();
  machines.deliver(machines.running(), machines.now() + std::chrono::seconds(1), [this, &machines] {
    const bool full = machines.now() < machines.host(machines.running()->host).disk_full_until;
    DiskSpace space;
    if (full) space.read_only = Error{ErrorKind::exhausted, "the disk is full"};
    if (std::exchange(read_only_, full) != full) space_changed_(space);
    look_around();
  });
}

Persister::~Persister() = default;

// Raft asks for one write at a time, so they can't overtake each other.
void Persister::persist(raft::Persist batch, Done done) {
  using namespace std::chrono_literals;
  auto& machines = sim::cluster::Machines::get();
  const auto& process = machines.running();
  const sim::cluster::Host& host = machines.host(process->host);
  for (const raft::Entry& entry : batch.entries) {
    if (entry.kind == raft::EntryKind::normal) machines.tap.written(*entry.bytes);
  }
  const auto begins = std::max(machines.now(), host.disk_stuck_until);
  machines.deliver(
      process, begins + machines.draw(200us, begins < host.disk_slow_until ? 100ms : 8ms),
      [this, batch = std::move(batch), done = std::move(done)] { done(store_->persist(batch)); });
}

void Persister::read_chunk(raft::ReadChunk, std::function<void(raft::ChunkRead, Status)>) {
  not_simulated();
}
void Persister::store_chunk(raft::StoreChunk, std::function<void(raft::ChunkStored, Status)>) {
  not_simulated();
}
void Persister::save_snapshot(raft::SnapshotPointer, SnapshotWrite, Done) {
  not_simulated();
}
void Persister::load_snapshot(raft::SnapshotPointer, std::function<void(Result<Snapshot>)>) {
  not_simulated();
}
void Persister::compact(raft::Index, Done) {
  not_simulated();
}
void Persister::set_unlock_key(std::optional<UnlockKey>, std::function<void(Result<bool>)>) {
  not_simulated();
}

}  // namespace skep::storage
