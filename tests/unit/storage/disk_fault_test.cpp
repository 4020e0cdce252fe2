// Tests each disk fault against its promised outcome. The traps of segmented logs (a torn write in
// a preallocated area, a recycled segment, a half-created segment on a full disk) don't apply
// directly to SQLite, but their outcomes are tested anyway. "Guard" names the code whose removal
// was seen to fail the test.
// SPDX-License-Identifier: Apache-2.0
#include <boost/asio/executor_work_guard.hpp>

#include "daemon/storage/persister.hpp"
#include "daemon/storage/sqlite_connection.hpp"
#include "tests/unit/failure_of.hpp"
#include "tests/unit/runner.hpp"
#include "tests/unit/storage/store_bench.hpp"

namespace skep::storage::testing {
namespace {

using Operation = FaultyDisk::Operation;
using Times = FaultyDisk::Times;

raft::Persist numbered(uint64_t index, size_t size = 100) {
  return batch({{2}, {1}, {1}}, {entry(2, index, std::string(size, 'n'))});
}

// Commits `count` entries after the three from fill(), and closes without letting SQLite
// checkpoint.
void commit_and_cut(FaultyDisk& disk, uint64_t count) {
  std::unique_ptr<LogStore> store = loaded_on(disk);
  for (uint64_t i = 0; i < count; ++i) REQUIRE(store->persist(numbered(4 + i)));
  disk.cut_power_after(0);
  store.reset();
  disk.restart();
}

size_t entries_after(FaultyDisk& disk) {
  return reloaded(disk).entries.size();
}

}  // namespace

TEST_CASE("trap 23: an unacknowledged torn tail is truncated") {
  FaultyDisk disk(1);
  fill(disk);
  {
    const std::unique_ptr<LogStore> store = loaded_on(disk);
    REQUIRE(store->persist(numbered(4)));
    disk.cut_power_after(2);  // in the middle of its frames
    CHECK_FALSE(store->persist(numbered(5, 20'000)));
  }
  disk.restart();
  CHECK(entries_after(disk) == 4);
}

// Guard: check_write_ahead_log, before SQLite sees the file.
TEST_CASE("trap 23: damage in the middle of the log is not mistaken for its end") {
  FaultyDisk disk(2);
  fill(disk);
  commit_and_cut(disk, 10);
  SECTION("in a frame") {
    disk.flip_bit(kPath + "-wal", (32 + 2 * (24 + 4096) + 500) * 8);
    CHECK_THAT(load_failure(disk), Catch::Contains("frame 3 of /d/raft.db-wal is damaged"));
  }
  SECTION("in the header of a frame") {
    disk.flip_bit(kPath + "-wal", (32 + 4 * (24 + 4096) + 9) * 8);
    CHECK_THAT(load_failure(disk), Catch::Contains("of /d/raft.db-wal is damaged"));
  }
  SECTION("in the header of the log") {
    disk.flip_bit(kPath + "-wal", 17 * 8);
    CHECK_THAT(load_failure(disk), Catch::Contains("the header of /d/raft.db-wal is damaged"));
  }
  SECTION("nowhere") {
    CHECK(entries_after(disk) == 13);
  }
}

TEST_CASE_METHOD(FilledDisk, "a commit is one flush, and two pages when it is small") {
  const std::unique_ptr<LogStore> store = loaded_on(disk);
  REQUIRE(store->persist(numbered(4, 512)));  // the first commit resets the WAL
  const uint64_t syncs = disk.syncs();
  const uint64_t bytes = disk.bytes_written();
  constexpr uint64_t kCommits = 200;
  for (uint64_t i = 0; i < kCommits; ++i) REQUIRE(store->persist(numbered(5 + i, 512)));
  CHECK(disk.syncs() - syncs == kCommits);
  // A third page is written when a page of entries fills up.
  CHECK((disk.bytes_written() - bytes) / kCommits < 3 * 4120);
}

// Torn writes of every size are also in crash_test.cpp.
TEST_CASE("trap 24: a torn write in a reused log file is not read as an entry") {
  FaultyDisk disk(3);
  fill(disk);
  {
    const std::unique_ptr<LogStore> store = loaded_on(disk);
    uint64_t index = 4;
    // Write enough for the log file to wrap around.
    for (; index < 700; ++index) {
      REQUIRE(store->persist(numbered(index, 3000)));
      REQUIRE(store->tidy());
    }
    disk.cut_power_after(1);
    CHECK_FALSE(store->persist(numbered(index, 3000)));
  }
  disk.restart();
  CHECK(entries_after(disk) == 699);
}

TEST_CASE("trap 25: stale frames in a reused log file are not read as new") {
  FaultyDisk disk(4);
  fill(disk);
  {
    const std::unique_ptr<LogStore> store = loaded_on(disk);
    for (uint64_t index = 4; index < 700; ++index) {
      REQUIRE(store->persist(numbered(index, 3000)));
      REQUIRE(store->tidy());
    }
  }
  // The file now has a few new frames followed by many stale but well-formed ones.
  commit_and_cut(disk, 0);
  CHECK(entries_after(disk) == 699);
}

TEST_CASE("trap 26: the store reports read-only before the disk is full") {
  FaultyDisk disk(5);
  disk.set_capacity(40 << 20);
  const SpaceLimits limits{8 << 20, 16 << 20};
  const std::unique_ptr<LogStore> store = opened_on(disk, limits);
  REQUIRE(store->initialise(kIdentity, kAlone));
  REQUIRE(store->tidy());
  CHECK_FALSE(store->room().read_only);
  CHECK(disk.content("/d/raft.ballast").size() == (8 << 20));

  disk.set_capacity(20 << 20);
  REQUIRE(store->tidy());
  REQUIRE(store->room().read_only);
  CHECK(store->room().read_only->kind == ErrorKind::exhausted);
  CHECK(store->room().read_only->message ==
        "read-only: the disk of this manager is nearly full (it needs 20 MiB free)");
  CHECK(store->persist(numbered(1)));  // writes in flight succeed

  disk.set_capacity(31 << 20);  // above the mark, but not by a quarter
  REQUIRE(store->tidy());
  CHECK(store->room().read_only);
  disk.set_capacity(40 << 20);
  REQUIRE(store->tidy());
  CHECK_FALSE(store->room().read_only);
}

// Guard: the retry in transaction() after releasing the ballast.
TEST_CASE("trap 26: on a full disk the ballast makes room, for writing and for a restart") {
  FaultyDisk disk(6);
  disk.set_capacity(4 << 20);
  const SpaceLimits limits{1 << 20, 1 << 20};
  uint64_t index = 0;
  {
    const std::unique_ptr<LogStore> store = opened_on(disk, limits);
    REQUIRE(store->initialise(kIdentity, kAlone));
    REQUIRE(disk.content("/d/raft.ballast").size() == (1 << 20));
    const uint64_t before = disk.operations();
    // Other programs fill the disk.
    disk.set_capacity((1 << 20) + (200 << 10));
    while (!disk.content("/d/raft.ballast").empty()) {
      const Status done = store->persist(numbered(++index, 10'000));
      if (!done) FAIL(done.error().message);
      REQUIRE(index < 1000);
    }
    CHECK(index > 1);
    CHECK(disk.operations() > before);
    // The freed space lasts a while. After that the failure is final.
    Status last;
    while (last) {
      last = store->persist(numbered(index + 1, 10'000));
      if (last) ++index;
      REQUIRE(index < 1000);
    }
    CHECK(last.error().kind == ErrorKind::exhausted);
    CHECK(store->broken());
  }
  // Cut the power on the completely full disk.
  disk.restart();
  CHECK(entries_after(disk) == index);
  disk.set_capacity(16 << 20);
  const std::unique_ptr<LogStore> store = loaded_on(disk, limits);
  REQUIRE(store->tidy());
  CHECK(disk.content("/d/raft.ballast").size() == (1 << 20));
  CHECK(store->persist(numbered(index + 1)));
}

TEST_CASE("trap 27: a write refused on a full disk never reappears") {
  FaultyDisk disk(7);
  fill(disk);
  {
    const std::unique_ptr<LogStore> store = loaded_on(disk);
    disk.set_capacity(0);
    CHECK_FALSE(store->persist(numbered(4, 8'000'000)));  // more than the log's file has room for
    disk.set_capacity(1 << 30);
    const Error error = failure_of(store->persist(numbered(4)));
    CHECK(error == *store->broken());
  }
  disk.restart();
  const std::unique_ptr<LogStore> store = opened_on(disk);
  REQUIRE((*store->load())->entries.size() == 3);
  CHECK(store->persist(numbered(4)));
}

// Guard: SqliteLogStore::latch remembers the failure.
TEST_CASE("trap 28: nothing is acknowledged after a failed flush, even if the next would work") {
  const std::string file = GENERATE("-wal", "raft.db");
  const bool power_goes = GENERATE(false, true);
  FaultyDisk disk(8);
  fill(disk);
  uint64_t kept = 3;
  {
    const std::unique_ptr<LogStore> store = loaded_on(disk);
    disk.fail({Operation::sync, 1, Times::once, file});
    while (store->persist(numbered(kept + 1, 3000))) {
      ++kept;
      REQUIRE(kept < 2000);
      if (!store->tidy()) break;
    }
    CHECK(store->broken());
    CHECK_FALSE(store->persist(numbered(kept + 1)));
    CHECK_FALSE(store->compact({1}));
    CHECK_FALSE(store->begin_snapshot({{3}, {2}, kAlone}));
    CHECK_FALSE(store->load());
    if (power_goes) disk.cut_power_after(0);
  }
  if (!power_goes) {
    // The page cache still has data that the disk doesn't.
    const std::unique_ptr<LogStore> next = opened_on(disk);
    const uint64_t found = content_of(*next).entries.size();
    CHECK((found == kept || found == kept + 1));
    REQUIRE(next->persist(numbered(found + 1)));
    kept = found + 1;
    disk.cut_power_after(0);
  }
  disk.restart();
  CHECK(entries_after(disk) >= kept);
}

TEST_CASE("trap 28: after a failed flush a restart trusts the disk, not the page cache") {
  for (uint64_t cut = 0; cut < 25; ++cut) {
    INFO(cut);
    FaultyDisk disk(cut);
    fill(disk);
    {
      const std::unique_ptr<LogStore> store = loaded_on(disk);
      // Fail the second flush; the first is for the log's header. The log holds nothing else that
      // could hide a half-checkpointed transaction.
      disk.fail({Operation::sync, 2, Times::once, "-wal"});
      CHECK_FALSE(store->persist(numbered(4, 20'000)));
      // The process exits at once, without closing anything.
      disk.fail({Operation::write, 1, Times::for_ever, ""});
    }
    disk.heal();
    disk.cut_power_after(cut);
    if (const auto store = open_on(disk)) static_cast<void>((*store)->load());
    disk.restart();
    CHECK(entries_after(disk) == 3);
  }
}

TEST_CASE("trap 28: an I/O error of any kind is final and loses nothing that was acknowledged") {
  const Operation operation = GENERATE(Operation::write, Operation::sync);
  const Times times = GENERATE(Times::once, Times::for_ever);
  const std::string file = GENERATE("raft.db", "-wal");
  for (uint64_t nth = 1; nth < skep::test::repeats(40); nth += 3) {
    FaultyDisk disk(nth);
    fill(disk);
    uint64_t index = 3;
    {
      const std::unique_ptr<LogStore> store = loaded_on(disk);
      disk.fail({operation, nth, times, file});
      for (; index < 1200; ++index) {
        if (!store->persist(numbered(index + 1, 2000)) || !store->tidy()) break;
      }
      if (store->broken()) {
        CHECK_FALSE(store->persist(numbered(index + 1)));
      }
    }
    disk.restart();
    CHECK(entries_after(disk) >= index);
    CHECK(entries_after(disk) <= index + 1);
  }
}

TEST_CASE_METHOD(FilledDisk, "trap 29: a hanging disk blocks only the callers that wait for it") {
  boost::asio::io_context loop;
  const auto guard = boost::asio::make_work_guard(loop);
  std::unique_ptr<LogStore> store = loaded_on(disk);
  Persister persister(loop, std::move(store));
  disk.hang();
  std::optional<Status> answer;
  persister.persist(numbered(4), [&](Status status) { answer = status; });
  // The loop is free meanwhile, and nothing is acknowledged.
  loop.run_one_for(std::chrono::milliseconds(50));
  CHECK_FALSE(answer);
  disk.release();
  while (!answer) REQUIRE(loop.run_one_for(std::chrono::seconds(30)) == 1);
  CHECK(answer->has_value());
}

// Guard: the commit index check on load.
TEST_CASE_METHOD(FilledDisk,
                 "trap 32: a log that ends before the commit index is refused, not adjusted") {
  // Raft must never request this. The checksums are valid.
  REQUIRE(loaded_on(disk)->persist(batch({{2}, {1}, {9}}, {})));
  CHECK(load_failure(disk) ==
        "raft log on disk: entry 9 was committed but the log ends at entry 3");
}

TEST_CASE("any single bit flip at rest is detected or harmless", "[sweep][endurance]") {
  size_t found = 0;
  std::mt19937_64 random(11);
  for (int i = 0; i < 300; ++i) {
    FaultyDisk disk(static_cast<uint64_t>(i));
    fill(disk);  // a clean close moves everything to the database
    const uint64_t bits = disk.content(kPath).size() * 8;
    disk.flip_bit(kPath, random() % bits);
    const Result<std::unique_ptr<LogStore>> store = open_on(disk);
    if (!store) {
      ++found;
      continue;
    }
    const Result<std::optional<Loaded>> loaded = (*store)->load();
    if (!loaded) {
      ++found;
      continue;
    }
    REQUIRE(loaded->has_value());
    CHECK((*loaded)->identity == kIdentity);
    CHECK((*loaded)->hard_state == raft::HardState{{2}, {1}, {1}});
    REQUIRE((*loaded)->entries.size() == 3);
    CHECK(*(*loaded)->entries[2].bytes == "three");
  }
  CHECK(found > 0);  // most of a small database is empty space
}

}  // namespace skep::storage::testing
