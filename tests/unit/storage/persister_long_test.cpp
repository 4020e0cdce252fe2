// Tests that long jobs on the storage thread run in slices between persists, and are abandoned at
// shutdown.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/executor_work_guard.hpp>
#include <future>

#include "daemon/storage/persister.hpp"
#include "tests/unit/storage/store_bench.hpp"

namespace skep::storage::testing {
namespace {

struct PersisterBench : FilledDisk {
  void run_until(const std::function<bool()>& condition) {
    while (!condition()) REQUIRE(loop.run_one_for(std::chrono::seconds(30)) == 1);
  }

  boost::asio::io_context loop;
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> guard{
      loop.get_executor()};
};

raft::Persist next_entry(uint64_t index) {
  return batch({{2}, {1}, {1}}, {entry(2, index, "x")});
}

}  // namespace

TEST_CASE_METHOD(PersisterBench, "a persist does not wait for a snapshot in progress") {
  Persister persister(loop, loaded_on(disk));
  std::promise<void> go_on;
  std::optional<Status> saved;
  persister.save_snapshot(
      {{3}, {2}, kAlone},
      [&](const Persister::SnapshotSink& sink) -> Status {
        SKEP_TRY(sink(std::string(1 << 20, 'a')));
        go_on.get_future().wait();  // a state that takes long to serialise
        return sink("the end");
      },
      [&](Status status) { saved = status; });
  std::optional<Status> persisted;
  persister.persist(next_entry(4), [&](Status status) { persisted = status; });
  run_until([&] { return persisted.has_value(); });
  CHECK(persisted->has_value());
  CHECK_FALSE(saved);
  go_on.set_value();
  run_until([&] { return saved.has_value(); });
  REQUIRE(saved->has_value());

  std::optional<Result<Snapshot>> snapshot;
  persister.load_snapshot({{3}, {2}, kAlone}, [&](Result<Snapshot> s) { snapshot = std::move(s); });
  run_until([&] { return snapshot.has_value(); });
  REQUIRE(snapshot->has_value());
  CHECK((*snapshot)->state == std::string(1 << 20, 'a') + "the end");
  snapshot.reset();
  persister.load_snapshot({{2}, {2}, kAlone}, [&](Result<Snapshot> s) { snapshot = std::move(s); });
  run_until([&] { return snapshot.has_value(); });
  CHECK(snapshot->error().kind == ErrorKind::conflict);
}

TEST_CASE_METHOD(PersisterBench, "a state that can't be serialised produces no snapshot") {
  Persister persister(loop, loaded_on(disk));
  std::optional<Status> saved;
  persister.save_snapshot(
      {{3}, {2}, kAlone},
      [](const Persister::SnapshotSink& sink) -> Status {
        SKEP_TRY(sink("some of it"));
        return skep::fail(ErrorKind::internal, "no more");
      },
      [&](Status status) { saved = status; });
  run_until([&] { return saved.has_value(); });
  CHECK(saved->error().message == "no more");
  CHECK(reloaded(disk).snapshot.at.index == raft::Index{0});
}

TEST_CASE_METHOD(PersisterBench,
                 "destroying a persister finishes persists and abandons a snapshot") {
  std::optional<Status> saved;
  std::optional<Status> persisted;
  {
    Persister persister(loop, loaded_on(disk));
    persister.save_snapshot(
        {{3}, {2}, kAlone},
        [](const Persister::SnapshotSink& sink) -> Status {
          for (;;) SKEP_TRY(sink(std::string(1000, 'x')));  // never ends
        },
        [&](Status status) { saved = status; });
    persister.persist(next_entry(4), [&](Status status) { persisted = status; });
  }
  run_until([&] { return saved && persisted; });
  CHECK(saved->error().kind == ErrorKind::cancelled);
  CHECK(persisted->has_value());
  const Loaded loaded = reloaded(disk);
  CHECK(loaded.entries.size() == 4);
  CHECK(loaded.snapshot.at.index == raft::Index{0});
  CHECK(snapshot_file(disk).empty());
}

TEST_CASE_METHOD(
    PersisterBench,
    "chunks are read and stored on the storage thread, which replies even on a bad disk") {
  FaultyDisk& from = disk;
  FaultyDisk to(5);
  fill(to);
  const raft::SnapshotPointer at{{3}, {2}, kAlone};
  const std::string state(700'000, 's');
  REQUIRE(save(*loaded_on(from), at, state));
  Persister sender(loop, loaded_on(from));
  Persister receiver(loop, loaded_on(to));
  std::optional<raft::ChunkStored> stored = raft::ChunkStored{};
  while (!stored->complete) {
    const uint64_t offset = stored->received;
    stored.reset();
    sender.read_chunk({{2}, at, offset}, [&](raft::ChunkRead chunk, Status why) {
      REQUIRE(why);
      receiver.store_chunk({at, chunk.offset, chunk.bytes, chunk.checksum, chunk.last},
                           [&](raft::ChunkStored answer, Status failure) {
                             REQUIRE(failure);
                             stored = answer;
                           });
    });
    run_until([&] { return stored.has_value(); });
    REQUIRE((stored->complete || stored->received > offset));
  }
  to.fail({FaultyDisk::Operation::name, 1, FaultyDisk::Times::once, ".tmp"});
  std::optional<Status> why;
  receiver.store_chunk(chunk_of({{9}, {2}, kAlone}, state, 0),
                       [&](raft::ChunkStored answer, Status failure) {
                         CHECK(answer.received == 0);
                         CHECK(answer.snapshot == raft::Index{9});
                         why = failure;
                       });
  run_until([&] { return why.has_value(); });
  CHECK_FALSE(why->has_value());
}

TEST_CASE_METHOD(PersisterBench,
                 "the loop is notified when disk space runs low and when it recovers") {
  disk.set_capacity(8 << 20);
  std::vector<bool> told;
  Persister persister(loop, loaded_on(disk, {0, 1 << 20}),
                      [&](const DiskSpace& room) { told.push_back(room.read_only.has_value()); });
  run_until([&] { return told.size() == 1; });
  disk.set_capacity(5 << 20);
  persister.persist(next_entry(4), [](Status) {});
  run_until([&] { return told.size() == 2; });
  disk.set_capacity(8 << 20);
  persister.persist(next_entry(5), [](Status) {});
  run_until([&] { return told.size() == 3; });
  CHECK(told == std::vector<bool>{false, true, false});
}

}  // namespace skep::storage::testing
