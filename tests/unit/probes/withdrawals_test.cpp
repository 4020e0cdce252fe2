// Which tasks of a topic a node takes out of service by itself.
// SPDX-License-Identifier: Apache-2.0
#include "core/probes/withdrawals.hpp"

#include <catch2/catch.hpp>

namespace skep::probes {
namespace {

using endpoints::TaskEntry;
using Numbers = std::set<uint64_t>;

// Task N runs on node N. Tasks 1 to 3 belong to one service, and task 4 to another.
struct TopicOfFour {
  TopicOfFour() {
    endpoints::Change change;
    for (uint64_t number = 1; number <= 4; ++number) change.upsert.emplace_back(task(number));
    withdrawals.apply(table, change, losses);
  }

  static model::NodeId node(uint64_t number) { return {{2, number}}; }
  static TaskEntry task(uint64_t number) {
    TaskEntry entry;
    entry.id = {{1, number}};
    entry.service = {{3, number / 4}};
    entry.node.id = node(number);
    entry.serves = true;
    return entry;
  }
  Numbers serving(const endpoints::Change& change = endpoints::Change()) {
    withdrawals.apply(table, change, losses);
    Numbers numbers;
    for (const TaskEntry* one : table.all<TaskEntry>()) {
      if (one->serves) numbers.insert(one->id.bits.low);
    }
    return numbers;
  }

  endpoints::Table table;
  Withdrawals withdrawals;
  Losses losses;
};

TEST_CASE_METHOD(TopicOfFour, "a silent node's tasks are withdrawn until it answers") {
  losses.silent = {node(2)};
  CHECK(serving() == Numbers{1, 3, 4});
  CHECK(withdrawals.as_sent(table).find<TaskEntry>(task(2).id.bits)->serves);
  losses.silent.clear();
  CHECK(serving() == Numbers{1, 2, 3, 4});
}

TEST_CASE_METHOD(TopicOfFour,
                 "a node that reaches nobody keeps its own tasks, and each service's last ones") {
  losses.silent = {node(2), node(3), node(4)};
  CHECK(serving() == Numbers{1, 4});
  losses.tasks[node(1)] = {task(1).id};
  CHECK(serving() == Numbers{2, 3, 4});
}

// Regression: a UDP client that kept its port stayed with the dead task.
TEST_CASE_METHOD(TopicOfFour, "a withdrawn task loses its entry once the loss has settled") {
  losses.silent = {node(2), node(3), node(4)};
  losses.settled = {node(2), node(4)};
  CHECK(serving() == Numbers{1, 4});
  CHECK(table.find<TaskEntry>(task(2).id.bits) == nullptr);
  CHECK(table.find<TaskEntry>(task(3).id.bits) != nullptr);
  losses = Losses();
  CHECK(serving() == Numbers{1, 2, 3, 4});
}

TEST_CASE_METHOD(TopicOfFour, "a node can declare only its own tasks dead") {
  losses.tasks[node(4)] = {task(1).id, task(2).id, task(4).id};
  CHECK(serving() == Numbers{1, 2, 3});
}

TEST_CASE_METHOD(TopicOfFour, "the end of a loss doesn't undo what the managers said meanwhile") {
  losses.silent = {node(2), node(3)};
  CHECK(serving() == Numbers{1, 4});
  TaskEntry stopping = task(2);
  stopping.serves = false;
  endpoints::Change change;
  change.upsert.emplace_back(stopping);
  change.remove.push_back(task(3).id.bits);
  CHECK(serving(change) == Numbers{1, 4});
  losses.silent.clear();
  CHECK(serving() == Numbers{1, 4});
}

}  // namespace
}  // namespace skep::probes
