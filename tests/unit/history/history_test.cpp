// What the history's file keeps, what it forgets, and what damage costs.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <filesystem>

#include "core/base/time_text.hpp"
#include "features/history/daemon/database.hpp"
#include "sdk/os/files.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::history {
namespace {

using namespace std::chrono_literals;
using model::WallTime;

constexpr WallTime kNoon{1'800'000'000'000'000'000};  // begins a step of every span
constexpr uint64_t kWeb = 7;

std::shared_ptr<const api::Event> event(const std::string& type, const std::string& id,
                                        WallTime time, model::Labels attributes = {}) {
  return std::make_shared<const api::Event>(
      api::Event{type, "create", id, std::move(attributes), "swarm", time, "shop"});
}

struct HistoryFile {
  void reopen(Database::Limits limits = {}) {
    database.reset();
    database.emplace(path, limits);
  }
  void write(Batch batch) {
    if (!batch.now) batch.now = kNoon;
    REQUIRE(database->write(batch).has_value());
  }
  api::Events events(const std::string& type = api::kTimelineEvent) {
    return database->events({}, {type}).value();
  }
  std::map<uint64_t, Use> points(const Span& span, WallTime now) {
    return database->points(kWeb, span, now).value();
  }

  testing::TemporaryFolder folder;
  std::string path = folder.file("history.db");
  std::optional<Database> database{std::in_place, path, Database::Limits()};
};

TEST_CASE("a sample adds up the tasks of a service, and those of the node") {
  const model::ServiceId web{{1, 2}}, db{{1, 4}};
  Sampler sampler;
  CHECK(sampler.sample({{"old", web, 9'000'000'000, 1024}}, 10s).empty());
  const Sample sample = sampler.sample(
      {{"old", web, 10'000'000'000, 1024}, {"new", web, 500'000'000, 2048}, {"db", db, 0, 4096}},
      20s);
  CHECK(sample.at(series_of(web)) == Use{150'000'000 / Use::kNanoCpusPerUnit, 3, 2});
  CHECK(sample.at(kWholeNode).memory_kib == 7);
}

TEST_CASE_METHOD(HistoryFile, "five minutes have the mean use, the largest task and all requests") {
  for (uint64_t step = 0; step < 32; ++step) {
    const Use use{step < 15 ? 200U : 0U, 100, step == 3 ? 90U : 50U, 10, step == 3 ? 4U : 0U};
    write({.samples = {{kHour.step_at(kNoon) + step, {{kWeb, use}, {kWeb + 2, use}}}}});
  }
  reopen();
  CHECK(points(kHour, kNoon + 310s).size() == 32);
  CHECK(points(kWeeks, kNoon + 310s) ==
        std::map<uint64_t, Use>{{0, {0, 100, 50, 20, 0}}, {1, {100, 100, 90, 300, 4}}});
  write({.now = kNoon + 2h});
  CHECK(points(kHour, kNoon + 310s).empty());
  CHECK(points(kDay, kNoon + 2h).size() == 2);
  write({.forget_before = kNoon + 5min});
  CHECK(points(kDay, kNoon + 2h).size() == 1);
}

TEST_CASE_METHOD(HistoryFile, "repetitions are counted once, however often they arrive") {
  const api::Events crashes = {event(api::kTimelineEvent, "a", kNoon, {{"text", "first"}}),
                               event(api::kTimelineEvent, "a", kNoon + 5s, {{"count", "2"}}),
                               event("service", "web", kNoon)};
  write({.events = crashes});
  write({.events = crashes});
  CHECK(events("service").size() == 1);
  const model::Labels folded = {
      {"text", "first"}, {"count", "3"}, {"last", model::time_text(kNoon + 5s)}};
  REQUIRE(events().size() == 1);
  CHECK(events()[0]->attributes == folded);
  CHECK(events()[0]->owner == "shop");
  CHECK(database->events({kNoon + 1s, {}}, {}).value().size() == 1);

  HistoryFile late;
  late.write({.events = {crashes[1]}});
  late.write({.copies = events()});
  late.write({.copies = events()});
  CHECK(late.events().at(0)->attributes == folded);
  CHECK(late.events().at(0)->time == kNoon);
}

TEST_CASE_METHOD(HistoryFile, "a flood stays within the size, and costs the oldest of its kind") {
  reopen({.file_bytes = 1 << 20, .timeline_bytes = 100'000, .other_events_bytes = 100'000});
  write({.events = {event(api::kTimelineEvent, "promotion", kNoon)}});
  WallTime now = kNoon;
  for (int round = 0; round < 100; ++round) {
    now = now + 5min;
    Batch batch{.now = now};
    for (uint64_t series = 1; series < 1000; ++series)
      batch.samples[kHour.step_at(now)][series] = {1, 1 << 30, 1 << 30};
    for (int number = 0; number < 50; ++number)
      batch.events.push_back(event(api::kAuditEvent, std::string(200, 'x'), now + number * 1s));
    write(batch);
  }
  reopen();
  CHECK(std::filesystem::file_size(path) < 1'300'000);
  CHECK(events().size() == 1);
  CHECK(events(api::kAuditEvent).back()->time == now + 49s);
  CHECK(events(api::kAuditEvent).front()->time > kNoon + 1h);
  CHECK(points(kDay, now).contains(0));
  CHECK_FALSE(points(kDay, now).contains(99));
}

TEST_CASE_METHOD(HistoryFile, "a damaged file begins anew, wherever the damage is") {
  const size_t intact_bytes = GENERATE(0U, 50U, 200U, 4096U, 12'000U);
  write({.events = {event(api::kTimelineEvent, "old", kNoon)}});
  database.reset();
  std::string bytes = os::read_or_empty(path);
  std::fill(bytes.begin() + static_cast<ptrdiff_t>(intact_bytes), bytes.end(), '\xa5');
  REQUIRE(os::write_file(path, bytes).has_value());
  reopen();
  write({.events = {event(api::kTimelineEvent, "new", kNoon + 1s)}});
  REQUIRE(events().size() == 1);
  CHECK(events()[0]->id == "new");
  using std::filesystem::perms;
  CHECK(std::filesystem::status(path).permissions() == (perms::owner_read | perms::owner_write));
}

TEST_CASE_METHOD(HistoryFile, "a file of a later format is left alone") {
  write({});
  database.reset();
  REQUIRE(storage::Connection::open(path)->execute("PRAGMA user_version = 2").has_value());
  const std::string bytes = os::read_or_empty(path);
  reopen();
  CHECK(database->write({}).error().kind == ErrorKind::unimplemented);
  CHECK(os::read_or_empty(path) == bytes);
}

TEST_CASE_METHOD(HistoryFile, "a nearly full disk stops the writes, and not the reads") {
  write({.events = {event(api::kTimelineEvent, "old", kNoon)}});
  reopen({.free_bytes = UINT64_MAX});
  const Status written = database->write({.events = {event(api::kTimelineEvent, "new", kNoon)}});
  CHECK(written.error().kind == ErrorKind::exhausted);
  CHECK(events().size() == 1);
}

TEST_CASE_METHOD(HistoryFile, "another cluster inherits nothing") {
  write({.cluster = "first", .events = {event(api::kTimelineEvent, "old", kNoon)}});
  write({});
  write({.cluster = "first"});
  CHECK(events().size() == 1);
  write({.cluster = "second"});
  CHECK(events().empty());
}

TEST_CASE_METHOD(HistoryFile, "only a stop without warning leaves a sign of life") {
  write({});
  CHECK(database->last_sign_of_life() == kNoon);
  write({.is_last = true});
  CHECK(database->last_sign_of_life() == WallTime());
}

}  // namespace
}  // namespace skep::history
