// Commits aren't flushed, so they don't compete with the raft log for the disk. A power cut then costs
// the last half minute, and leaves the file intact.
// SPDX-License-Identifier: Apache-2.0
#include "features/history/daemon/database.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <filesystem>
#include <set>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "daemon/base/log.hpp"
#include "sdk/os/files.hpp"

namespace skep::history {
namespace {

using storage::Text;

constexpr uint64_t kFormat = 1;
// The rows of `coarse` are sums of those of `fine`, so that a task which moves between nodes counts once.
// An event's `body` is its line in Docker's API. Times are in nanoseconds, and steps count from 1970.
constexpr char kSchema[] = R"(
  CREATE TABLE node(cluster TEXT NOT NULL, alive_at INTEGER NOT NULL);
  INSERT INTO node VALUES('', 0);
  CREATE TABLE events(key INTEGER NOT NULL UNIQUE, time INTEGER NOT NULL, last INTEGER NOT NULL,
    count INTEGER NOT NULL, type TEXT NOT NULL, name TEXT NOT NULL, owner TEXT NOT NULL, body BLOB NOT NULL);
  CREATE INDEX events_by_last ON events(last);
  CREATE INDEX events_by_name ON events(name);
  CREATE TABLE fine(step INTEGER, series INTEGER, cpu INTEGER, memory INTEGER, largest INTEGER,
    requests INTEGER, failures INTEGER, PRIMARY KEY(step, series)) WITHOUT ROWID;
  CREATE TABLE coarse(step INTEGER, series INTEGER, cpu INTEGER, memory INTEGER, largest INTEGER,
    requests INTEGER, failures INTEGER, PRIMARY KEY(step, series)) WITHOUT ROWID;
)";
// The write-ahead log is emptied at 1 MiB.
constexpr char kSettings[] =
    "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA wal_autocheckpoint = 250; "
    "PRAGMA journal_size_limit = 2097152; PRAGMA cache_size = -512; PRAGMA temp_store = MEMORY";

constexpr uint64_t kFinePerCoarse = kDay.step / kHour.step;
constexpr uint64_t kMeasuredAfterBytes = 256 << 10;

uint64_t stored_time(model::WallTime time) {
  return static_cast<uint64_t>(time.unix_ns);
}

// A condition with a parameter for each of `values`; none if there are none.
std::string among(const char* column, const std::vector<std::string>& values) {
  if (values.empty()) return "";
  return fmt::format(" AND {} IN ({})", column,
                     model::join(std::vector<std::string>(values.size(), "?"), ","));
}

}  // namespace

uint64_t key_of(const api::Event& event) {
  return model::fnv1a(event.type == api::kTimelineEvent ? event.id : api::event_line(event));
}

// --- the file

Status Database::open() {
  // SQLite would create it readable for all, and gives its other files the same mode.
  std::error_code unknown;  // then SQLite says what is wrong
  if (!std::filesystem::exists(path_, unknown)) {
    const os::Result<> made = os::replace_file(path_, "", {.mode = 0600, .sync = false});
    if (!made) return fail(ErrorKind::unavailable, made.error().message());
  }
  SKEP_TRY_ASSIGN(storage::Connection file, storage::Connection::open(path_));
  SKEP_TRY_ASSIGN(const bool is_new, file.needs_schema(kFormat));
  SKEP_TRY(file.execute(kSettings));
  if (is_new) {
    SKEP_TRY(file.execute(
        fmt::format("BEGIN; {} PRAGMA user_version = {}; COMMIT", kSchema, kFormat).c_str()));
  }
  file_ = std::move(file);
  return {};
}

Status Database::discard() {
  file_.reset();
  for (const char* suffix : {"-wal", "-shm", ""}) {
    std::error_code error;
    std::filesystem::remove(path_ + suffix, error);
    if (error)
      return fail(ErrorKind::unavailable, "can't remove " + path_ + ": " + error.message());
  }
  return {};
}

// Closing the file after an error also ends an open transaction.
Status Database::with_file(const std::function<Status()>& work) {
  const auto attempt = [&] {
    Status done = (file_ ? Status() : open()).and_then(work);
    if (!done) file_.reset();
    return done;
  };
  Status done = attempt();
  if (done || done.error().kind != ErrorKind::internal) return done;
  base::log_warning("history", path_ + " is damaged, and begins anew: " + done.error().message);
  return discard().and_then(attempt);
}

Result<uint64_t> Database::number(std::string_view query) {
  SKEP_TRY_ASSIGN(storage::Statement row, file_->prepare(query));
  SKEP_TRY_ASSIGN(const bool has_row, row.next());
  return has_row ? row.number(0) : 0;
}

// --- writing

Status Database::write(const Batch& batch) {
  std::error_code unknown;  // then the write itself tells
  const auto space = std::filesystem::space(std::filesystem::path(path_).parent_path(), unknown);
  if (!unknown && space.available < limits_.free_bytes && !batch.is_last)
    return fail(ErrorKind::exhausted, "the disk is nearly full");
  return with_file([&] { return store(batch); });
}

Status Database::store(const Batch& batch) {
  SKEP_TRY_ASSIGN(const uint64_t is_foreign,
                  number(fmt::format("SELECT count(*) FROM node WHERE cluster NOT IN ('', '{}')",
                                     batch.cluster)));
  if (is_foreign != 0 && !batch.cluster.empty())
    SKEP_TRY(discard().and_then([&] { return open(); }));
  SKEP_TRY(file_->execute("BEGIN"));
  SKEP_TRY(file_->run("UPDATE node SET cluster = iif(?1 = '', cluster, ?1), alive_at = ?2",
                      Text{batch.cluster}, batch.is_last ? 0 : stored_time(batch.now)));
  SKEP_TRY(store_events(batch.copies, /*are_copies=*/true));
  SKEP_TRY(store_events(batch.events, /*are_copies=*/false));
  SKEP_TRY(store_samples(batch.samples));
  SKEP_TRY(trim(batch));
  return file_->execute("COMMIT");
}

Status Database::store_events(const api::Events& events, bool are_copies) {
  if (events.empty()) return {};
  SKEP_TRY_ASSIGN(storage::Statement insert, file_->prepare(R"(
      INSERT INTO events VALUES(?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8) ON CONFLICT(key) DO UPDATE SET
        count = iif(?9, max(count, ?4), iif(?3 > last, count + ?4, count)),
        time = min(time, ?2), last = max(last, ?3), body = iif(?2 < time, ?8, body))"));
  for (const auto& event : events) {
    const auto attribute = [&](const char* name) {
      return model::label_value(event->attributes, name);
    };
    const bool may_repeat = event->type == api::kTimelineEvent;
    const uint64_t count = model::parse_number<uint32_t>(attribute("count")).value_or(1);
    const model::WallTime last = std::max(event->time, model::time_or_unset(attribute("last")));
    const std::string body = api::event_line(*event);
    const std::string name = attribute("name");
    SKEP_TRY(insert.run_with(key_of(*event), stored_time(event->time),
                             stored_time(may_repeat ? last : event->time), may_repeat ? count : 1,
                             Text{event->type}, Text{name}, Text{event->owner},
                             std::string_view(body), uint64_t{are_copies}));
    new_event_bytes_ += body.size();
  }
  return {};
}

Status Database::store_samples(const std::map<uint64_t, Sample>& samples) {
  if (samples.empty()) return {};
  SKEP_TRY_ASSIGN(storage::Statement insert,
                  file_->prepare("INSERT OR REPLACE INTO fine VALUES(?, ?, ?, ?, ?, ?, ?)"));
  std::set<uint64_t> coarse_steps;
  for (const auto& [step, sample] : samples) {
    coarse_steps.insert(step / kFinePerCoarse);
    for (const auto& [series, use] : sample) {
      SKEP_TRY(insert.run_with(step, series, use.cpu, use.memory_kib, use.largest_kib, use.requests,
                               use.failures));
    }
  }
  for (const uint64_t step : coarse_steps) {
    SKEP_TRY(file_->run(R"(INSERT OR REPLACE INTO coarse
        SELECT ?1, series, sum(cpu), sum(memory), max(largest), sum(requests), sum(failures)
        FROM fine WHERE step >= ?1 * ?2 AND step < (?1 + 1) * ?2 GROUP BY series)",
                        step, kFinePerCoarse));
  }
  return {};
}

Status Database::trim(const Batch& batch) {
  const uint64_t fine = kHour.step_at(batch.now);
  SKEP_TRY(file_->run("DELETE FROM fine WHERE step < ?1 - ?2", fine, kHour.points));
  SKEP_TRY(file_->run("DELETE FROM fine WHERE step > ?1 + ?2", fine, kHour.points));
  SKEP_TRY(file_->run("DELETE FROM coarse WHERE step < ?", kDay.step_at(batch.forget_before)));
  SKEP_TRY(file_->run("DELETE FROM events WHERE last < ?", stored_time(batch.forget_before)));
  if (new_event_bytes_ > kMeasuredAfterBytes) {
    new_event_bytes_ = 0;
    // By the order of their arrival, which no wrong clock can spoil. A row takes about 100 bytes more.
    SKEP_TRY(file_->run(R"(DELETE FROM events WHERE rowid IN (SELECT id FROM (
        SELECT rowid AS id, type, sum(length(body) + 100) OVER (
          PARTITION BY iif(type IN (?1, ?2), type, '') ORDER BY rowid DESC) AS bytes FROM events)
        WHERE bytes > iif(type = ?1, ?3, ?4)))",
                        Text{api::kTimelineEvent}, Text{api::kAuditEvent}, limits_.timeline_bytes,
                        limits_.other_events_bytes));
  }
  for (uint64_t former = UINT64_MAX;;) {
    SKEP_TRY_ASSIGN(const uint64_t used, number(R"(SELECT (page_count - freelist_count) * page_size
        FROM pragma_page_count, pragma_freelist_count, pragma_page_size)"));
    if (used <= limits_.file_bytes || used >= std::exchange(former, used)) return {};
    // What a wrong clock has dated ahead goes first.
    SKEP_TRY(file_->run("DELETE FROM coarse WHERE step > ?", kDay.step_at(batch.now)));
    SKEP_TRY(file_->run("DELETE FROM coarse WHERE step < (SELECT min(step) FROM coarse) + ?",
                        uint64_t{std::chrono::hours(1) / kDay.step}));
  }
}

// --- reading

Result<model::WallTime> Database::last_sign_of_life() {
  model::WallTime time;
  SKEP_TRY(with_file([&] {
    return number("SELECT alive_at FROM node").map([&](uint64_t ns) {
      time.unix_ns = static_cast<int64_t>(ns);
    });
  }));
  return time;
}

Result<api::Events> Database::events(api::EventSpan span, const std::vector<std::string>& types,
                                     const std::vector<std::string>& names) {
  std::map<std::pair<model::WallTime, uint64_t>, std::shared_ptr<const api::Event>> found;
  const std::string query =
      "SELECT rowid, owner, count, last, body FROM events WHERE last >= ?1 AND (?2 = 0 OR time <= "
      "?2)" +
      among("type", types) + among("name", names);
  SKEP_TRY(with_file([&]() -> Status {
    found.clear();
    SKEP_TRY_ASSIGN(storage::Statement row, file_->prepare(query));
    int position = 0;
    for (const model::WallTime time : {span.since, span.until})
      row.bind(++position, stored_time(time));
    for (const auto* values : {&types, &names}) {
      for (const std::string& value : *values) row.bind(++position, Text{value});
    }
    while (true) {
      SKEP_TRY_ASSIGN(const bool has_row, row.next());
      if (!has_row) return {};
      Result<api::Event> event = api::parse_event(row.bytes(4));
      if (!event) return fail(ErrorKind::internal, event.error().message);
      event->owner = row.bytes(1);
      if (row.number(2) > 1) {
        event->attributes["count"] = std::to_string(row.number(2));
        event->attributes["last"] = model::time_text({static_cast<int64_t>(row.number(3))});
      }
      const std::pair place(event->time, row.number(0));
      found[place] = std::make_shared<const api::Event>(std::move(*event));
    }
  }));
  api::Events in_order;
  for (auto& [place, event] : found) in_order.push_back(std::move(event));
  return in_order;
}

Result<std::map<uint64_t, Use>> Database::points(uint64_t series, const Span& span,
                                                 model::WallTime now) {
  const bool is_fine = span.step == kHour.step;
  std::map<uint64_t, Use> found;
  SKEP_TRY(with_file([&]() -> Status {
    found.clear();
    SKEP_TRY_ASSIGN(storage::Statement row,
                    file_->prepare(fmt::format(R"(
        WITH RECURSIVE ages(age) AS (SELECT 0 UNION ALL SELECT age + 1 FROM ages LIMIT ?1)
        SELECT age, cpu, memory, largest, requests, failures
        FROM ages CROSS JOIN {} ON step = ?2 - age AND series = ?3)",
                                               is_fine ? "fine" : "coarse")));
    row.bind(1, span.points);
    row.bind(2, span.step_at(now));
    row.bind(3, series);
    while (true) {
      SKEP_TRY_ASSIGN(const bool has_row, row.next());
      if (!has_row) return {};
      const uint64_t age = row.number(0);
      const uint64_t summed = is_fine   ? 1
                              : age > 0 ? kFinePerCoarse
                                        : kHour.step_at(now) % kFinePerCoarse + 1;
      found[age] = {row.number(1) / summed, row.number(2) / summed, row.number(3), row.number(4),
                    row.number(5)};
    }
  }));
  return found;
}

}  // namespace skep::history
