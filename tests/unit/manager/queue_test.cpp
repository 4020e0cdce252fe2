// Tests the queue on an in-memory log: how requests map to entries, and how disk failures reach
// callers.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/writes/queue.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <catch2/catch.hpp>

#include "core/planner/requests.hpp"
#include "core/store/state_codec.hpp"
#include "core/store/transaction_codec.hpp"
#include "daemon/base/random_ids.hpp"
#include "tests/unit/manager/memory_log.hpp"

using namespace skep;
using manager::Disk;
using manager::MemoryLog;
namespace asio = boost::asio;

namespace {

// A manager without a port: the queue, its loop, and a cluster of one ready node.
class Bench {
 public:
  explicit Bench(Disk& disk, std::function<std::unique_ptr<planner::Module>()> extra = nullptr)
      : disk_(disk) {
    if (disk.content.snapshot.at.configuration.voters.empty()) {
      disk.content.identity = {model::ClusterId{ids.next()}, model::NodeId{ids.next()},
                               raft::RaftId{1}, raft::Incarnation{1}};
      disk.content.snapshot.at.configuration = raft::Configuration{{raft::RaftId{1}}, {}};
    }
    manager::Queue::Events events;
    // The listener reads the store, as the manager's does. Regression: a restart replayed the log
    // before open() returned the queue, and a scaled service crashed the daemon.
    events.applied = [this](const store::Applied& change) {
      ++applied;
      REQUIRE(queue);
      CHECK(queue->store().applied_index() == change.version);
    };
    events.leading = [] {};
    events.broken = [this](const Error&) { broke = true; };
    const auto make_modules = [this, extra] {
      planner::Modules modules = planner::standard_modules(ids);
      if (extra) modules.push_back(extra());
      return modules;
    };
    auto opened = manager::Queue::open(loop, std::make_unique<MemoryLog>(disk), disk.content, ids,
                                       planner::Planner(make_modules), std::move(events));
    REQUIRE(opened);
    queue = std::move(*opened);
    queue->start();
    run_until([&] { return queue->leading(); });
  }
  ~Bench() {
    queue->stop();
    loop.restart();
    // After a failed REQUIRE, the variables that waiting requests would write are gone.
    if (std::uncaught_exceptions() == 0) loop.poll();
  }

  template <class Condition>
  void run_until(Condition done) {
    // The largest decision takes over 20 s under a sanitizer on a busy machine.
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(90);
    loop.restart();
    // Without work the loop would stop and miss the storage thread's posts.
    const auto work = asio::make_work_guard(loop);
    while (!done()) {
      REQUIRE(std::chrono::steady_clock::now() < deadline);
      loop.run_one_for(std::chrono::milliseconds(100));
    }
  }

  // Submits all at once and waits for every answer.
  std::vector<Status> ask(std::vector<manager::Queue::Request> requests) {
    std::vector<std::optional<Status>> answers(requests.size());
    size_t answered = 0;
    for (size_t i = 0; i < requests.size(); ++i) {
      asio::co_spawn(
          loop,
          [&, i, request = requests[i]]() -> asio::awaitable<void> {
            answers[i] = co_await queue->submit(request);
            ++answered;
          },
          asio::detached);
    }
    run_until([&] { return answered == requests.size(); });
    std::vector<Status> out;
    for (const auto& answer : answers) out.push_back(*answer);
    return out;
  }

  // The same for requests with an id.
  struct Once {
    model::RequestId id;
    manager::Queue::Asked request;
  };
  std::vector<Result<std::string>> ask_once(std::vector<Once> requests) {
    std::vector<std::optional<Result<std::string>>> answers(requests.size());
    size_t answered = 0;
    for (size_t i = 0; i < requests.size(); ++i) {
      asio::co_spawn(
          loop,
          [&, i, once = requests[i]]() -> asio::awaitable<void> {
            answers[i] = co_await queue->submit_once(once.id, once.request);
            ++answered;
          },
          asio::detached);
    }
    run_until([&] { return answered == requests.size(); });
    std::vector<Result<std::string>> out;
    for (const auto& answer : answers) out.push_back(*answer);
    return out;
  }
  // A request that creates a service and returns its id.
  Once create_once(uint64_t number, const std::string& name) {
    return {{{9, number}}, [this, name](store::Draft& draft) -> Result<std::string> {
              ++executed;
              model::ServiceSpec spec;
              spec.name = name;
              spec.task.container.image = "httpd:2.4.34";
              SKEP_TRY_ASSIGN(const model::ServiceId made,
                              planner::create_service(draft, spec, ids));
              return made.str();
            }};
  }

  void found() {
    const Status founded = ask({[&](store::Draft& draft) {
      model::Cluster cluster;
      cluster.id = disk_.content.identity.cluster;
      model::Node node;
      node.id = disk_.content.identity.node;
      node.role = node.spec.role = model::NodeRole::manager;
      planner::bootstrap_cluster(draft, cluster, node, model::NetworkId{ids.next()});
      model::NodeDescription description;
      description.hostname = "node1";
      return planner::node_ready(draft, node.id, description, "127.0.0.1");
    }})[0];
    REQUIRE(founded);
  }

  manager::Queue::Request create(const std::string& name, uint64_t replicas) {
    return [this, name, replicas](store::Draft& draft) -> Status {
      model::ServiceSpec spec;
      spec.name = name;
      spec.mode = model::Replicated{replicas};
      spec.task.container.image = "httpd:2.4.34";
      SKEP_TRY(planner::create_service(draft, spec, ids));
      return {};
    };
  }

  asio::io_context loop;
  base::RandomIds ids;
  std::unique_ptr<manager::Queue> queue;
  size_t applied = 0;
  size_t executed = 0;  // requests with an id
  bool broke = false;

 private:
  Disk& disk_;
};

// Never converges for a service called "restless".
class Restless final : public planner::Module {
 public:
  std::string_view name() const override { return "restless"; }
  void decide(store::Draft& draft, model::WallTime, planner::Turn&) override {
    const store::Row<model::Service> service = draft.service_by_name("restless");
    if (!service) return;
    model::Service changed = *service;
    ++changed.previous_spec_version;
    draft.put(std::move(changed));
  }
};

}  // namespace

TEST_CASE("a request whose plan never converges is refused, and the rest of its batch succeeds") {
  Disk disk;
  Bench bench(disk, [] { return std::make_unique<Restless>(); });
  bench.found();
  const auto answers =
      bench.ask({bench.create("a", 1), bench.create("restless", 1), bench.create("b", 1)});
  CHECK(answers[0]);
  CHECK(answers[2]);
  REQUIRE_FALSE(answers[1]);
  CHECK(answers[1].error().kind == ErrorKind::internal);
  CHECK(answers[1].error().message.find("still changing something: restless") != std::string::npos);
  CHECK(bench.queue->leading());
  CHECK(bench.queue->store().service_by_name("b"));
  CHECK_FALSE(bench.queue->store().service_by_name("restless"));
  CHECK(bench.ask({bench.create("c", 1)})[0]);
}

// Regression: nodes repeat all reports in a new session, and one batch compared those of 125 nodes.
TEST_CASE("a client doesn't wait behind large reports that change nothing") {
  using Lane = manager::Queue::Lane;
  Disk disk;
  Bench bench(disk);
  bench.found();
  std::vector<Lane> order;
  size_t answered = 0;
  for (const Lane lane : {Lane::reports, Lane::reports, Lane::clients}) {
    const auto request = [&, lane](store::Draft&) { return order.push_back(lane), Status(); };
    asio::co_spawn(bench.loop, bench.queue->submit(request, lane, 2'000),
                   [&](const std::exception_ptr&, const Status&) { ++answered; });
  }
  bench.run_until([&] { return answered == 3; });
  CHECK(order == std::vector{Lane::reports, Lane::clients, Lane::reports});
}

TEST_CASE("service create with fifty tasks and their placements is one raft entry and one flush") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  const size_t entries = disk.normal_entries();
  const size_t persists = disk.persists;
  CHECK(bench.ask({bench.create("web", 50)})[0]);
  CHECK(disk.normal_entries() == entries + 1);
  CHECK(disk.persists == persists + 1);
  size_t assigned = 0;
  bench.queue->store().each_task(
      [&](const auto& task) { assigned += task->status.state == model::TaskState::assigned; });
  CHECK(assigned == 50);
}

TEST_CASE("concurrent requests share one entry, and each gets its own answer") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  const size_t entries = disk.normal_entries();
  const auto answers =
      bench.ask({bench.create("a", 1), bench.create("b", 1), bench.create("A", 1)});
  CHECK(answers[0]);
  CHECK(answers[1]);
  REQUIRE_FALSE(answers[2]);
  CHECK(answers[2].error().kind == ErrorKind::conflict);
  CHECK(disk.normal_entries() == entries + 1);
}

TEST_CASE("a request that changes nothing costs no entry") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  const size_t entries = disk.normal_entries();
  CHECK(bench.ask({[](store::Draft&) { return Status{}; }})[0]);
  CHECK(disk.normal_entries() == entries);
}

TEST_CASE("a large service is created in steps, and a small one doesn't wait for it") {
  Disk disk;
  {
    Bench bench(disk);
    bench.found();
    const store::Store& store = bench.queue->store();
    CHECK(bench.ask({bench.create("big", 12'000)})[0]);
    CHECK(bench.ask({bench.create("small", 3)})[0]);
    size_t placed = 0;
    store.each_task_of_service(store.service_by_name("small")->id,
                               [&](const auto& task) { placed += !task->node.none(); });
    CHECK(placed == 3);
    CHECK(store.task_count() < 12'000);
  }
  INFO("the next leader creates the rest");
  Bench again(disk);
  again.run_until([&] { return again.queue->store().task_count() >= 12'003; });
  CHECK(again.ask({again.create("last", 1)})[0]);
  CHECK(again.queue->store().task_count() == 12'004);
}

TEST_CASE("a client's request overtakes a full lane of the nodes' requests") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  const size_t posted = 10 * manager::kLaneWeightMax;
  for (size_t i = 0; i < posted; ++i) bench.queue->post([](store::Draft&) { return Status(); });
  CHECK(bench.ask_once({bench.create_once(1, "web")})[0]);
  CHECK(bench.queue->writes_waiting() > posted / 2);
  bench.run_until([&] { return bench.queue->writes_waiting() == 0; });
}

TEST_CASE("nodes that arrive together get their global tasks over several turns") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  REQUIRE(bench.ask({[&](store::Draft& draft) -> Status {
    model::ServiceSpec spec;
    spec.task.container.image = "httpd:2.4.34";
    spec.mode = model::Global{};
    for (int i = 0; i < 100; ++i) {
      spec.name = "global" + std::to_string(i);
      SKEP_TRY(planner::create_service(draft, spec, bench.ids));
    }
    return {};
  }})[0]);
  const manager::Queue::Request arrive = [&](store::Draft& draft) {
    const model::NodeId id{bench.ids.next()};
    planner::admit_node(draft, id, model::NodeRole::worker, model::NodeAvailability::active, {});
    return planner::node_ready(draft, id, {}, "10.77.0.2");
  };
  std::set<uint64_t> entries;
  bench.ask(std::vector(30, arrive));
  bench.queue->store().each_node([&](const auto& node) { entries.insert(node->meta.version); });
  CHECK(bench.queue->store().task_count() == 3100);
  CHECK(entries.size() > 3);
}

TEST_CASE("a restart finds everything that was acknowledged") {
  Disk disk;
  {
    Bench bench(disk);
    bench.found();
    CHECK(bench.ask({bench.create("web", 3)})[0]);
  }
  Bench again(disk);
  again.run_until([&] { return again.queue->store().service_by_name("web") != nullptr; });
  CHECK(again.queue->store().task_count() == 3);
}

TEST_CASE("a restart from a snapshot and the entries after it finds everything") {
  Disk disk;
  {
    Bench bench(disk);
    bench.found();
    REQUIRE(bench.ask({[](store::Draft& draft) {
      model::Cluster cluster = *draft.cluster();
      cluster.spec.snapshot_interval = 5;
      cluster.spec.log_entries_for_slow_followers = 0;
      draft.put(cluster);
      return Status{};
    }})[0]);
    for (int i = 0; i < 12; ++i) {
      REQUIRE(bench.ask({bench.create("s" + std::to_string(i), 1)})[0]);
    }
    bench.run_until([&] {
      const std::lock_guard lock(disk.mutex);
      return disk.content.snapshot.at.index.value >= 10;
    });
    REQUIRE(bench.ask({bench.create("after", 1)})[0]);
  }
  Bench again(disk);
  again.run_until([&] { return again.queue->store().service_by_name("after") != nullptr; });
  CHECK(again.queue->store().task_count() == 13);
  CHECK(again.queue->store().service_by_name("s0") != nullptr);
}

// State is persisted only as a snapshot with its index, plus the log after it. So index and data
// can disagree only if a snapshot has the wrong index. The test checks each snapshot on disk, as a
// crash would leave it, while requests continue. Guard: maybe_snapshot uses the index of the exact
// state that it saves.
TEST_CASE("a snapshot holds exactly the state at its index (trap 1)") {
  Disk disk;
  std::string last;
  size_t looked_at = 0;
  {
    Bench bench(disk);
    bench.found();
    REQUIRE(bench.ask({[](store::Draft& draft) {
      model::Cluster cluster = *draft.cluster();
      cluster.spec.snapshot_interval = 3;
      cluster.spec.log_entries_for_slow_followers = 10'000;
      draft.put(cluster);
      return Status{};
    }})[0]);
    raft::Index seen;
    for (int i = 0; i < 60; ++i) {
      REQUIRE(bench.ask({bench.create("s" + std::to_string(i), 2)})[0]);
      // The disk may lag far behind, so every tenth request waits for it.
      const auto kept_up = [&] {
        const std::lock_guard lock(disk.mutex);
        return disk.content.snapshot.at.index.value + 6 > bench.queue->store().applied_index();
      };
      if (i % 10 == 9) bench.run_until(kept_up);
      const std::lock_guard lock(disk.mutex);
      const storage::Snapshot& made = disk.content.snapshot;
      if (made.at.index == seen) continue;
      seen = made.at.index;
      store::Store replayed;
      for (const raft::Entry& entry : disk.content.entries) {
        if (entry.kind != raft::EntryKind::normal || entry.index > seen) continue;
        replayed.apply(entry.index.value, store::decode_transaction(*entry.bytes).value());
      }
      CHECK(store::encode(replayed.dump()) == made.state);
      ++looked_at;
    }
    last = store::encode(bench.queue->store().dump());
  }
  CHECK(looked_at >= 5);
  // A crash at any point recovers the same state: the snapshot, then the later entries.
  Bench again(disk);
  again.run_until([&] { return again.queue->store().service_by_name("s59") != nullptr; });
  CHECK(store::encode(again.queue->store().dump()) == last);
}

TEST_CASE("a failed flush acknowledges nothing and fails this and all later requests") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  {
    const std::lock_guard lock(disk.mutex);
    disk.fails = true;
  }
  const auto answers = bench.ask({bench.create("web", 1)});
  REQUIRE_FALSE(answers[0]);
  CHECK(answers[0].error().kind == ErrorKind::unknown_outcome);
  CHECK(bench.queue->store().service_by_name("web") == nullptr);
  bench.run_until([&] { return bench.broke; });
  CHECK_FALSE(bench.queue->leading());
  const auto later = bench.ask({bench.create("next", 1)});
  REQUIRE_FALSE(later[0]);
  CHECK(later[0].error().message.find("the disk is gone") != std::string::npos);
}

TEST_CASE("a request that arrives during a failing flush is answered too") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  {
    const std::lock_guard lock(disk.mutex);
    disk.fails = true;
  }
  std::optional<Status> second;
  const auto answers = bench.ask({[&](store::Draft& draft) -> Status {
    // Submitted while the first request runs on its draft, so it must wait for the next draft.
    asio::co_spawn(
        bench.loop,
        [&]() -> asio::awaitable<void> {
          second = co_await bench.queue->submit([](store::Draft&) { return Status{}; });
        },
        asio::detached);
    return bench.create("web", 1)(draft);
  }});
  REQUIRE_FALSE(answers[0]);
  bench.run_until([&] { return second.has_value(); });
  CHECK_FALSE(second->has_value());
}

TEST_CASE(
    "a change too large for an entry is refused entirely, and the rest of its batch succeeds") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  const auto huge = [&](store::Draft& draft) {
    model::ServiceSpec spec;
    spec.name = "huge";
    spec.mode = model::Replicated{2};
    spec.task.container.image = std::string(raft::kEntryBytesMax, 'x');
    model::Service service;
    service.id = model::ServiceId{bench.ids.next()};
    service.name = "huge";
    draft.put_spec({service.id, 1}, spec);
    draft.put(service);
    return Status{};
  };
  const auto answers = bench.ask({bench.create("a", 1), huge, bench.create("b", 1)});
  CHECK(answers[0]);
  CHECK(answers[2]);
  REQUIRE_FALSE(answers[1]);
  CHECK(answers[1].error().kind == ErrorKind::exhausted);
  CHECK_FALSE(bench.queue->store().service_by_name("huge"));
  CHECK(bench.queue->store().task_count() == 2);
  CHECK(bench.ask({bench.create("web", 1)})[0]);
}

TEST_CASE("the cluster's time returns to the clock after an entry from the future") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  // A log whose last entry is an hour in the future.
  const model::WallTime ahead = bench.queue->now() + std::chrono::hours(1);
  const size_t index = disk.content.entries.back().index.value + 1;
  Disk later;
  later.content = disk.content;
  store::Transaction transaction{ahead, {store::upsert(*bench.queue->store().cluster())}, {}};
  later.content.entries.push_back(
      {later.content.hard_state.term, raft::Index{index}, raft::EntryKind::normal,
       std::make_shared<const std::string>(store::encode(transaction))});
  Bench again(later);
  again.run_until([&] { return again.queue->leading(); });
  REQUIRE(again.ask({again.create("web", 1)})[0]);
  CHECK(again.queue->store().service_by_name("web")->meta.created_at <
        bench.queue->now() + std::chrono::minutes(1));
}

TEST_CASE("a request retried with its id runs once and gets the same answer") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  const auto first = bench.ask_once({bench.create_once(1, "web")});
  REQUIRE(first[0]);
  CHECK(bench.queue->store().service_by_name("web")->id.str() == *first[0]);
  const size_t entries = disk.normal_entries();
  const auto again = bench.ask_once({bench.create_once(1, "web")});
  CHECK(again[0] == first[0]);
  CHECK(bench.executed == 1);
  CHECK(disk.normal_entries() == entries);
}

TEST_CASE("a retry of a request in flight waits for the original") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  std::optional<Result<std::string>> later;
  auto slow = bench.create_once(1, "web");
  const auto inner = slow.request;
  slow.request = [&](store::Draft& draft) {
    // Submitted while the first request runs on its draft, and answered when that commits.
    asio::co_spawn(
        bench.loop,
        [&]() -> asio::awaitable<void> {
          const auto once = bench.create_once(1, "web");
          later = co_await bench.queue->submit_once(once.id, once.request);
        },
        asio::detached);
    return inner(draft);
  };
  const auto answers = bench.ask_once({slow, bench.create_once(1, "web")});
  bench.run_until([&] { return later.has_value(); });
  REQUIRE(answers[0]);
  CHECK(answers[1] == answers[0]);
  CHECK(*later == answers[0]);
  CHECK(bench.executed == 1);
}

TEST_CASE("a refused request is not remembered, so a retry is evaluated again") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  REQUIRE(bench.ask_once({bench.create_once(1, "web")})[0]);
  const size_t entries = disk.normal_entries();
  const auto refused = bench.ask_once({bench.create_once(2, "web"), bench.create_once(2, "web")});
  for (const auto& answer : refused) {
    REQUIRE_FALSE(answer);
    CHECK(answer.error().kind == ErrorKind::conflict);
  }
  CHECK(disk.normal_entries() == entries);
  CHECK(bench.queue->store().answered({{9, 2}}) == nullptr);
  CHECK(bench.ask_once({bench.create_once(2, "other")})[0]);
}

TEST_CASE("a request with an id is remembered even if it changes nothing") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  const auto nothing = [](store::Draft&) -> Result<std::string> { return std::string("done"); };
  CHECK(bench.ask_once({{{{9, 1}}, nothing}})[0].value() == "done");
  CHECK(bench.queue->store().answered({{9, 1}}));
}

TEST_CASE("an explicitly requested snapshot compacts the whole log") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  REQUIRE(bench.ask({bench.create("before", 1)})[0]);
  const raft::Index last = bench.queue->member().raft().last_index();
  bench.queue->snapshot_soon();
  bench.run_until([&] {
    const std::lock_guard lock(disk.mutex);
    const auto& entries = disk.content.entries;
    return disk.content.snapshot.at.index >= last &&
           (entries.empty() || entries.front().index > last);
  });
  // This applies only once. Later entries are kept for slow followers.
  REQUIRE(bench.ask({bench.create("after", 1)})[0]);
  bench.run_until([&] { return bench.queue->store().service_by_name("after") != nullptr; });
  const std::lock_guard lock(disk.mutex);
  CHECK_FALSE(disk.content.entries.empty());
}

TEST_CASE("answers survive a restart from the log or from a snapshot") {
  Disk disk;
  std::vector<std::string> made;
  {
    Bench bench(disk);
    bench.found();
    REQUIRE(bench.ask({[](store::Draft& draft) {
      model::Cluster cluster = *draft.cluster();
      cluster.spec.snapshot_interval = 5;
      cluster.spec.log_entries_for_slow_followers = 0;
      draft.put(cluster);
      return Status{};
    }})[0]);
    for (uint64_t i = 0; i < 12; ++i) {
      made.push_back(
          bench.ask_once({bench.create_once(i + 1, "s" + std::to_string(i))})[0].value());
    }
    bench.run_until([&] {
      const std::lock_guard lock(disk.mutex);
      return disk.content.snapshot.at.index.value >= 10;
    });
  }
  Bench again(disk);
  again.run_until([&] { return again.queue->store().service_by_name("s11") != nullptr; });
  for (uint64_t i = 0; i < 12; ++i) {
    CHECK(again.ask_once({again.create_once(i + 1, "s" + std::to_string(i))})[0].value() ==
          made[i]);
  }
  CHECK(again.executed == 0);
}

TEST_CASE("all waiters are notified when a request's outcome is unknown") {
  Disk disk;
  Bench bench(disk);
  bench.found();
  {
    const std::lock_guard lock(disk.mutex);
    disk.fails = true;
  }
  const auto answers = bench.ask_once({bench.create_once(1, "web"), bench.create_once(1, "web")});
  for (const auto& answer : answers) {
    REQUIRE_FALSE(answer);
    CHECK(answer.error().kind == ErrorKind::unknown_outcome);
  }
}
