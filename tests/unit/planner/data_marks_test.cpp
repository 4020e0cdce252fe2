// A node mounts a volume for a task only if its mark says that it is that task's data, and obeys no late order.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/data/marks.hpp"

namespace skep::data {
namespace {

using State = Mark::State;

constexpr model::DataId kOwn{{1, 1}};
constexpr model::DataId kOther{{2, 2}};

Result<Admission> task_mounts(const Mark& found, const model::DataUse& use) {
  return admit("data", "node1", &found, {.is_task = true, .use = &use});
}

}  // namespace

TEST_CASE("a volume without an id takes that of its first task") {
  CHECK(task_mounts({}, {"data", kOwn, 5, true}).value().mark == Mark{kOwn, 5});
}

TEST_CASE("a task waits rather than mount other data, until a person accepts that") {
  const model::DataUse use{"data", kOwn, 0, true};
  CHECK(task_mounts({kOther}, use).error().kind == ErrorKind::unavailable);
  CHECK(task_mounts(accepted({kOther}), use).value().mark.id == kOwn);
}

TEST_CASE("a held or spare copy is mounted only by a task that was placed after it was marked") {
  const Mark found{kOwn, 5, GENERATE(State::held, State::spare)};
  CHECK_FALSE(task_mounts(found, {"data", kOwn, 5, true}));
  CHECK_FALSE(task_mounts(found, {"data", kOther, 6, false}));
  CHECK_FALSE(admit("data", "node1", &found, {}));
  CHECK(task_mounts(found, {"data", kOwn, 6, true}).value().mark == Mark{kOwn, 6});
}

TEST_CASE("only a spare makes way for new data") {
  const model::DataUse use{.name = "data", .id = kOwn, .replaces = kOther};
  CHECK(task_mounts({kOther, 5, State::spare}, use).value().discards);
  CHECK_FALSE(task_mounts({kOther, 5, State::live}, use).value().discards);
}

TEST_CASE("a late order changes nothing, and none gives up a copy that is in use") {
  const Mark live{kOwn, 5};
  CHECK_FALSE(obey("data", live, {kOwn, 4, State::held}));
  CHECK_FALSE(obey("data", live, {kOther, 6, State::held}));
  CHECK_FALSE(obey("data", live, {kOwn, 6, State::spare}));
  CHECK_FALSE(may_overwrite("data", live, {kOwn, 6, State::spare}).value());
  CHECK_FALSE(check_removal("data", live, {kOwn, 6, State::spare}));
  CHECK_FALSE(check_removal("data", live, {kOther, 6, State::live}));
  CHECK_FALSE(check_removal("data", live, {kOwn, live.epoch - 1, State::live}));
  // A removal marks the volume first, so a late one spares files that have come since.
  const Order removal{kOwn, 6, State::live};
  const Mark doomed = obey("data", live, removal).value();
  CHECK(check_removal("data", doomed, removal));
  CHECK_FALSE(check_removal("data", accepted(doomed), removal));
  CHECK_FALSE(check_removal("data", Mark(), removal));
  const Mark held = obey("data", live, {kOwn, 6, State::held}).value();
  CHECK(obey("data", held, {kOwn, 7, State::spare}).value().state == State::spare);
}

}  // namespace skep::data
