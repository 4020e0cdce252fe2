// Tests waits that become due at a time or when another task ends.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/deadlines.hpp"
#include "core/store/store.hpp"

#include <catch2/catch.hpp>

using namespace skep;
using planner::Deadlines;
using Tasks = std::set<model::TaskId>;

namespace {

model::TaskId id(uint64_t number) {
  return {{0, number}};
}

}  // namespace

static std::set<model::TaskId> all_due(planner::Deadlines& deadlines, model::WallTime now) {
  size_t allowed = SIZE_MAX;
  return deadlines.due(store::Store(), now, allowed);
}

TEST_CASE("a wait becomes due at its time and stays until erased") {
  Deadlines waiting;
  waiting.set(id(1), model::WallTime{100});
  waiting.set(id(2), model::WallTime{50});
  CHECK(waiting.next() == model::WallTime{50});
  CHECK(all_due(waiting, {49}).empty());
  CHECK(all_due(waiting, {50}) == Tasks{id(2)});
  CHECK(all_due(waiting, {100}) == Tasks{id(1), id(2)});
  waiting.erase(id(2));
  CHECK(waiting.next() == model::WallTime{100});
}

TEST_CASE("a wait for another task is due once, when that task ends") {
  Deadlines waiting;
  waiting.set(id(1), model::WallTime{100}, id(7));
  waiting.set(id(2), model::WallTime{100}, id(7));
  waiting.set(id(3), model::WallTime{100}, id(8));
  waiting.over(id(7));
  waiting.over(id(9));
  CHECK(all_due(waiting, {0}) == Tasks{id(1), id(2)});
  CHECK(all_due(waiting, {0}).empty());
  CHECK(all_due(waiting, {100}).size() == 3);
}

TEST_CASE("a reset or erased wait is not due for its old reason") {
  Deadlines waiting;
  waiting.set(id(1), model::WallTime{100}, id(7));
  waiting.set(id(1), model::WallTime{200}, id(8));
  waiting.over(id(7));
  CHECK(all_due(waiting, {100}).empty());
  waiting.over(id(8));
  waiting.erase(id(1));
  CHECK(all_due(waiting, {500}).empty());
  CHECK(waiting.next() == std::nullopt);
}
