// Tests mixed-version groups. The feature level rises when the last manager is upgraded. A manager
// that was downgraded too far stops with an error and leaves its log intact.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/feature_level.hpp"
#include "core/store/state_codec.hpp"
#include "core/store/transaction_codec.hpp"
#include "tests/unit/manager/managers.hpp"
#include "tests/unit/until.hpp"

using namespace skep;
using namespace skep::manager;
using model::FeatureLevel;

namespace {

const FeatureLevel kBeyond{static_cast<uint32_t>(model::kNewestFeatureLevel) + 1};

Status set_level(Managers& managers, FeatureLevel level) {
  return managers.edit_cluster([=](model::Cluster& cluster) { cluster.feature_level = level; });
}

// Simulates the session of a manager's node after its skepd restarts.
Queue::Request runs(uint64_t number, FeatureLevel level) {
  return [number, level](store::Draft& draft) {
    model::NodeDescription description;
    description.hostname = "host-" + std::to_string(number);
    description.feature_level = level;
    return requests::node_ready(draft, Managers::node_id(number), description, "10.0.0.1");
  };
}

// A lone manager that replays a copy of `from` as far as it can.
struct Restarted {
  explicit Restarted(Disk& from) {
    {
      const std::lock_guard lock(from.mutex);
      disk.content = from.content;
    }
    Queue::Events events;
    events.applied = [](const store::Applied&) {};
    events.leading = [] {};
    events.broken = [this](const Error& error) { why = error; };
    auto opened = Queue::open(loop, std::make_unique<MemoryLog>(disk), disk.content, ids,
                              planner::Planner(ids), std::move(events));
    if (!opened) {
      why = opened.error();
      return;
    }
    queue = std::move(*opened);
    queue->start();
    skep::testing::until(loop, [&] { return static_cast<bool>(why); });
  }
  ~Restarted() {
    if (queue) queue->stop();
    loop.restart();
    loop.poll();
  }

  Disk disk;
  asio::io_context loop;
  base::RandomIds ids;
  std::unique_ptr<Queue> queue;
  std::optional<Error> why;
};

}  // namespace

TEST_CASE("new features may be written once the last manager is upgraded") {
  Managers managers(3);
  REQUIRE(set_level(managers, FeatureLevel::base));
  for (uint64_t number : {2u, 3u}) managers.put_manager(number);
  managers.run_until([&] { return managers.configuration(1).voters.size() == 3; });
  const auto level = [&](uint64_t number) {
    const auto cluster = managers.queue(number).store().cluster();
    return cluster ? cluster->feature_level : FeatureLevel::base;
  };
  for (uint64_t number : {3u, 1u}) {
    REQUIRE(managers.submit(1, runs(number, model::kNewestFeatureLevel)));
    CHECK(level(1) == FeatureLevel::base);
    CHECK_FALSE(
        requests::needs_level(managers.queue(1).store(), model::kNewestFeatureLevel, "this"));
    REQUIRE(managers.put_service(1, "web-" + std::to_string(number)));
  }
  REQUIRE(managers.submit(1, runs(2, model::kNewestFeatureLevel)));
  for (uint64_t number : {1u, 2u, 3u}) {
    managers.run_until([&] { return level(number) == model::kNewestFeatureLevel; });
  }
}

// Regression: such a manager failed an assertion at every start.
TEST_CASE("a manager that is too old for its log reports it and applies no further entries") {
  Managers managers(1);
  REQUIRE(managers.put_service(1, "before"));
  REQUIRE(set_level(managers, kBeyond));
  REQUIRE(managers.put_service(1, "after"));
  const size_t entries = managers.disk(1).normal_entries();
  Restarted old(managers.disk(1));
  REQUIRE(old.why);
  CHECK(old.why->kind == ErrorKind::unimplemented);
  CHECK_THAT(old.why->message, Catch::Contains("the cluster's feature level is "));
  CHECK(old.queue->store().service_by_name("before"));
  CHECK_FALSE(old.queue->store().service_by_name("after"));
  CHECK_FALSE(old.queue->leading());
  CHECK(old.disk.normal_entries() == entries);
}

TEST_CASE("a manager that is too old for its snapshot reports it") {
  Managers managers(1);
  REQUIRE(set_level(managers, kBeyond));
  managers.queue(1).snapshot_soon();
  Disk& disk = managers.disk(1);
  managers.run_until([&] {
    const std::lock_guard lock(disk.mutex);
    return disk.snapshots > 0;
  });
  Restarted old(disk);
  REQUIRE(old.why);
  CHECK(old.why->kind == ErrorKind::unimplemented);
  CHECK_FALSE(old.queue);
}
