// Tests the SQLite log store on a real disk: persisted data is recovered, outside changes are
// detected, and a failed write is final.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/storage/sqlite_log_store.hpp"

#include <sys/resource.h>

#include <catch2/catch.hpp>
#include <csignal>
#include <filesystem>

#include "daemon/storage/sqlite_connection.hpp"
#include "tests/unit/failure_of.hpp"
#include "tests/unit/storage/store_bench.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::storage {
namespace {

using testing::batch, testing::content_of, testing::entry, testing::kAlone, testing::save;

const Identity kIdentity{{{1, 0xffff'ffff'ffff'fffe}}, {{3, 4}}, {1}, {5}, {2}};

std::unique_ptr<LogStore> opened(const std::string& path) {
  Result<std::unique_ptr<LogStore>> store = open_sqlite_log_store(path);
  if (!store) FAIL(store.error().message);
  return std::move(*store);
}

// A store with three entries, closed.
void fill(const std::string& path) {
  const std::unique_ptr<LogStore> store = opened(path);
  REQUIRE(store->initialise(kIdentity, kAlone));
  REQUIRE(store->persist(
      batch({{2}, {1}, {1}}, {entry(1, 1, ""), entry(2, 2, "two"), entry(2, 3, "three")})));
}

struct LogFolder {
  const testing::TemporaryFolder folder;
  const std::string path = folder.file("raft.db");
};

}  // namespace

TEST_CASE_METHOD(LogFolder, "the log file is preallocated from the first entry on") {
  const std::unique_ptr<LogStore> store = opened(path);
  const uintmax_t size = std::filesystem::file_size(path + "-wal");
  CHECK(size > 4'000'000);
  REQUIRE(store->initialise(kIdentity, kAlone));
  REQUIRE(store->persist(batch({{2}, {1}, {0}}, {entry(1, 1, std::string(100'000, 'x'))})));
  CHECK(std::filesystem::file_size(path + "-wal") == size);
}

TEST_CASE_METHOD(LogFolder, "a new store is empty and can be initialised only once") {
  const std::unique_ptr<LogStore> store = opened(path);
  const Result<std::optional<Loaded>> nothing = store->load();
  REQUIRE(nothing.has_value());
  CHECK_FALSE(nothing->has_value());
  CHECK(store->initialise(kIdentity, kAlone));
  CHECK(store->initialise(kIdentity, kAlone).error().kind == ErrorKind::conflict);
  CHECK_FALSE(store->broken());  // a refusal is not a failed write
  CHECK(std::filesystem::status(path).permissions() == std::filesystem::perms(0600));
}

TEST_CASE_METHOD(LogFolder, "persisted data survives reopening") {
  fill(path);
  const Loaded found = content_of(*opened(path));
  CHECK(found.identity == kIdentity);
  CHECK(found.hard_state == raft::HardState{{2}, {1}, {1}});
  CHECK(found.snapshot.at == raft::SnapshotPointer{{0}, {0}, kAlone});
  REQUIRE(found.entries.size() == 3);
  CHECK(*found.entries[0].bytes == "");
  CHECK(*found.entries[2].bytes == "three");
  CHECK(found.entries[2].term == raft::Term{2});
}

TEST_CASE_METHOD(LogFolder, "a batch that truncates replaces the tail") {
  fill(path);
  {
    const std::unique_ptr<LogStore> store = opened(path);
    REQUIRE(store->load());
    raft::Persist overwrite = batch({{3}, {0}, {1}}, {entry(3, 2, "other")});
    overwrite.truncate_from = raft::Index{2};
    REQUIRE(store->persist(overwrite));
  }
  const Loaded loaded = content_of(*opened(path));
  REQUIRE(loaded.entries.size() == 2);
  CHECK(*loaded.entries[1].bytes == "other");
}

TEST_CASE_METHOD(LogFolder,
                 "a snapshot survives, and compaction drops the entries that it covers") {
  fill(path);
  const std::string state(3 << 20, 's');
  {
    const std::unique_ptr<LogStore> store = opened(path);
    REQUIRE(store->load());
    CHECK(store->compact({3}).error().kind == ErrorKind::precondition);  // in no snapshot yet
    REQUIRE(save(*store, {{3}, {2}, kAlone}, state));
    CHECK(*store->compact({3}));
    REQUIRE(store->persist(batch({{2}, {1}, {3}}, {entry(2, 4, "four")})));
  }
  const Loaded loaded = content_of(*opened(path));
  CHECK(loaded.snapshot.at.index == raft::Index{3});
  CHECK(loaded.snapshot.state == state);
  REQUIRE(loaded.entries.size() == 1);
  CHECK(loaded.entries[0].index == raft::Index{4});
}

TEST_CASE("a changed or lost row is detected and named in the error") {
  const std::string changed = " can't be decrypted with its key: it was changed";
  const std::pair<const char*, std::string> rows[] = {
      {"UPDATE entries SET bytes = substr(bytes, 1, 30) || x'0000' || substr(bytes, 32)"
       " WHERE idx = 2",
       "entry 2" + changed},
      {"UPDATE entries SET term = 1 WHERE idx = 3", "entry 3" + changed},
      {"UPDATE entries SET bytes = (SELECT bytes FROM entries WHERE idx = 2) WHERE idx = 3",
       "entry 3" + changed},
      {"UPDATE entries SET bytes = x'01000000aa' WHERE idx = 2", "entry 2 is cut short"},
      {"DELETE FROM entries WHERE idx = 2", "entry 3 follows entry 1"},
      {"DELETE FROM entries WHERE idx = 3",
       "the log ends at entry 2 but entry 3 was the last one made durable"},
      {"UPDATE hard_state SET vote = 2", "the hard state row fails its checksum"},
      {"DELETE FROM hard_state", "the hard state row is missing"},
      {"UPDATE identity SET member = 9", "the identity row fails its checksum"},
      {"UPDATE snapshot SET idx = 2", "the snapshot row fails its checksum"},
  };
  for (const auto& [sql, message] : rows) {
    INFO(sql);
    LogFolder log;
    fill(log.path);
    REQUIRE(Connection::open(log.path).value().execute(sql));
    const Error error = failure_of(opened(log.path)->load());
    CHECK(error.kind == ErrorKind::internal);
    CHECK(error.message == "raft log on disk: " + message);
  }
}

TEST_CASE_METHOD(LogFolder, "a file that is not a database is an error") {
  REQUIRE(Connection::open(path).value().execute("CREATE TABLE t (a)"));
  std::filesystem::resize_file(path, 700);
  CHECK_FALSE(open_sqlite_log_store(path).has_value());
}

TEST_CASE_METHOD(LogFolder, "a store that is open can't be opened twice") {
  const std::unique_ptr<LogStore> first = opened(path);
  CHECK(failure_of(open_sqlite_log_store(path)).kind == ErrorKind::conflict);
}

TEST_CASE_METHOD(LogFolder, "nothing is written after a failed write, even if the disk recovers") {
  fill(path);
  {
    const std::unique_ptr<LogStore> store = opened(path);
    REQUIRE(store->load());
    rlimit before{};
    REQUIRE(::getrlimit(RLIMIT_FSIZE, &before) == 0);
    const auto old_handler = std::signal(SIGXFSZ, SIG_IGN);
    const rlimit full{64 << 10, before.rlim_max};
    REQUIRE(::setrlimit(RLIMIT_FSIZE, &full) == 0);
    const Status refused =
        store->persist(batch({{2}, {1}, {3}}, {entry(2, 4, std::string(1 << 20, 'x'))}));
    REQUIRE(::setrlimit(RLIMIT_FSIZE, &before) == 0);
    std::signal(SIGXFSZ, old_handler);
    REQUIRE_FALSE(refused.has_value());
    CHECK(store->broken().has_value());

    const Error error = failure_of(store->persist(batch({{2}, {1}, {3}}, {entry(2, 4, "small")})));
    CHECK(error == *store->broken());
    CHECK_FALSE(store->begin_snapshot({{3}, {2}, kAlone}).has_value());
    CHECK_FALSE(store->compact({1}).has_value());
    CHECK_FALSE(store->load().has_value());
  }
  CHECK(content_of(*opened(path)).entries.size() == 3);  // exactly the acknowledged entries
}

TEST_CASE_METHOD(LogFolder, "a log in the previous format is refused and left unchanged") {
  {
    Result<Connection> raw = Connection::open(path);
    REQUIRE(raw->execute("CREATE TABLE identity (one INTEGER PRIMARY KEY, format INTEGER)"));
    REQUIRE(raw->execute("PRAGMA user_version = 2"));
  }
  const Error error = failure_of(open_sqlite_log_store(path));
  CHECK(error.kind == ErrorKind::unimplemented);
  CHECK(error.message.starts_with(path + ": the file has format 2, but this skep uses"));
}

TEST_CASE_METHOD(LogFolder, "a batch that does not follow the log is refused") {
  const std::unique_ptr<LogStore> store = opened(path);
  REQUIRE(store->initialise(kIdentity, kAlone));
  CHECK_FALSE(store->persist(batch({{1}, {1}, {0}}, {entry(1, 2, "x")})).has_value());
  CHECK(store->broken().has_value());
}

}  // namespace skep::storage
