// Tests the manager's assignment feed against the agent's assignment state.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/dispatch/assignments.hpp"

#include <catch2/catch.hpp>

#include "core/store/store.hpp"
#include "daemon/agent/session/assignment_state.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/transport/node_rpc.pb.h"

using namespace skep;

namespace {

struct FeedWorld {
  base::RandomIds ids;
  store::Store store;
  model::NodeId node{ids.next()};
  manager::FeedSources sources{store};
  uint64_t index = 0;

  store::Applied apply(std::vector<store::Change> changes) {
    return store.apply(++index, {model::WallTime{1}, std::move(changes), {}});
  }

  model::Service service(size_t label_bytes, std::vector<model::FileReference> configs = {}) {
    model::ServiceSpec spec;
    spec.name = "s" + std::to_string(index);
    spec.task.container.image = "busybox:1.28.3";
    spec.task.container.configs = std::move(configs);
    spec.labels["filling"] = std::string(label_bytes, 'x');
    model::Service made;
    made.id = model::ServiceId{ids.next()};
    made.spec_version = 1;
    apply({store::SpecRow{{made.id, 1}, std::make_shared<const model::ServiceSpec>(spec)},
           store::upsert(made)});
    return made;
  }

  model::Task task(const model::Service& of, uint64_t slot) {
    model::Task made;
    made.id = model::TaskId{ids.next()};
    made.service = of.id;
    made.spec_version = of.spec_version;
    made.slot = slot;
    made.node = node;
    made.desired = model::TaskState::running;
    return made;
  }
};

// Delivers all items and returns their count. Each must be small, and only the last complete.
size_t deliver(manager::AssignmentFeed& feed, agent::AssignmentState& to) {
  size_t items = 0;
  while (const std::optional<std::string> bytes = feed.next()) {
    CHECK(bytes->size() < size_t{4} << 20);
    rpc::AssignmentsItem item;
    REQUIRE(item.ParseFromString(*bytes));
    REQUIRE(to.apply(item));
    CHECK(to.complete() == !item.more());
    ++items;
  }
  CHECK(to.complete());
  return items;
}

}  // namespace

TEST_CASE("a full state that is larger than a frame arrives in several items") {
  FeedWorld world;
  std::vector<store::Change> tasks;
  for (int i = 0; i < 12; ++i) {
    const model::Service service = world.service(500'000);
    for (uint64_t slot = 1; slot <= 10; ++slot) {
      tasks.push_back(store::upsert(world.task(service, slot)));
    }
  }
  world.apply(std::move(tasks));
  manager::AssignmentFeed feed(world.sources, 1, world.node);
  agent::AssignmentState state;
  CHECK(deliver(feed, state) > 1);
  CHECK(state.set().tasks.size() == 120);
}

TEST_CASE_METHOD(FeedWorld, "an idle node gets one complete item") {
  manager::AssignmentFeed feed(sources, 1, node);
  agent::AssignmentState state;
  CHECK(deliver(feed, state) == 1);
  CHECK(state.set().tasks.empty());
}

TEST_CASE("a spec dropped with its last task is resent with the next task that needs it") {
  FeedWorld world;
  const model::Service service = world.service(10);
  const model::Task first = world.task(service, 1);
  world.apply({store::upsert(first)});
  manager::AssignmentFeed feed(world.sources, 1, world.node);
  agent::AssignmentState state;
  deliver(feed, state);
  // Put enough of other services' tasks between the removal and the replacement to split them into
  // separate items.
  std::vector<store::Change> changes{store::erase(store::Kind::task, first.id)};
  for (int i = 0; i < 8; ++i) {
    changes.push_back(store::upsert(world.task(world.service(500'000), 1)));
  }
  changes.push_back(store::upsert(world.task(service, 2)));
  for (const store::RowChange& change : world.apply(std::move(changes)).changes) {
    feed.follow(change);
  }
  CHECK(deliver(feed, state) > 1);
  CHECK(state.set().tasks.size() == 9);
}

TEST_CASE_METHOD(FeedWorld, "a diff against another generation is rejected as a gap") {
  agent::AssignmentState state;
  rpc::AssignmentsItem item;
  item.set_base(7);
  item.set_generation(8);
  CHECK(state.apply(item).error().kind == ErrorKind::conflict);
}

// Docker's workers lost their sessions over configs that together filled a message.
TEST_CASE("a node has the configs of its tasks, however large, and only while they may run") {
  FeedWorld world;
  std::vector<model::FileReference> references;
  for (int i = 0; i < 10; ++i) {
    const model::Config config{
        {world.ids.next()}, {}, {"c" + std::to_string(i), {}, std::string(1'000'000, 'x'), ""}};
    world.apply({store::upsert(config)});
    if (i > 0) references.push_back({config.id.str(), config.spec.name, config.spec.name});
  }
  const model::Service service = world.service(0, references);
  model::Task first = world.task(service, 1);
  model::Task second = world.task(service, 2);
  world.apply({store::upsert(first), store::upsert(second)});
  manager::AssignmentFeed feed(world.sources, 1, world.node);
  agent::AssignmentState state;
  const auto files_after = [&](const model::Task& task) {
    for (const store::RowChange& change : world.apply({store::upsert(task)}).changes)
      feed.follow(change);
    deliver(feed, state);
    return state.set().tasks.at(0).files->size();
  };
  CHECK(files_after(first) == 9);
  first.desired = model::TaskState::shutdown;
  CHECK(files_after(first) == 9);
  second.status.state = model::TaskState::complete;
  CHECK(files_after(second) == 0);
  CHECK(files_after(world.task(service, 3)) == 9);
}
