// Tests the queue on an in-memory log: how requests map to entries, and how disk failures reach
// callers.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/writes/queue.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <catch2/catch.hpp>

#include "core/requests/requests.hpp"
#include "core/store/state_codec.hpp"
#include "core/store/transaction_codec.hpp"
#include "daemon/base/random_ids.hpp"
#include "tests/unit/manager/memory_log.hpp"
#include "tests/unit/until.hpp"

using namespace skep;
using manager::Disk;
using manager::MemoryLog;
namespace asio = boost::asio;

namespace {

// Never converges for a service called "restless".
class Restless final : public planner::Module {
 public:
  std::string_view name() const override { return "restless"; }
  void decide(store::Draft& draft, model::WallTime, planner::Batch&) override {
    const store::Row<model::Service> service = draft.service_by_name("restless");
    if (!service) return;
    model::Service changed = *service;
    ++changed.previous_spec_version;
    draft.put(std::move(changed));
  }
};

// A manager without a port: the queue, its loop, and a cluster of one ready node.
class Bench {
 public:
  Bench() {
    disk.content.identity = {model::ClusterId{ids.next()}, model::NodeId{ids.next()},
                             raft::RaftId{1}, raft::Incarnation{1}};
    disk.content.snapshot.at.configuration = raft::Configuration{{raft::RaftId{1}}, {}};
    restart();
    found();
  }

  // Replaces the queue with one that reads the disk, and waits until it leads.
  void restart() {
    queue.reset();
    manager::Queue::Events events;
    // The listener reads the store, as the manager's does. Regression: a restart replayed the log
    // before open() returned the queue, and a scaled service crashed the daemon.
    events.applied = [this](const store::Applied& change) {
      REQUIRE(queue);
      CHECK(queue->store().applied_index() == change.version);
    };
    events.leading = [] {};
    events.broken = [this](const Error&) { broke = true; };
    const auto make_modules = [this] {
      planner::Modules modules = planner::standard_modules(ids);
      modules.push_back(std::make_unique<Restless>());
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
    if (queue) queue->stop();
    loop.restart();
    // After a failed REQUIRE, the variables that waiting requests would write are gone.
    if (std::uncaught_exceptions() == 0) loop.poll();
  }

  template <class Condition>
  void run_until(Condition done) {
    // Without work the loop would spin while it waits for the storage thread.
    const auto work = asio::make_work_guard(loop);
    const auto reached = [&] { return static_cast<bool>(done()); };
    // The largest decision takes over 20 s under a sanitizer on a busy machine.
    REQUIRE(skep::testing::until(loop, reached, std::chrono::seconds(90)));
  }

  // Starts `call` on the loop, and stores its result in `answer`.
  template <class T>
  void begin(asio::awaitable<T> call, std::optional<T>& answer) {
    asio::co_spawn(loop, std::move(call), [&answer](std::exception_ptr thrown, T value) {
      if (thrown) std::rethrow_exception(thrown);
      answer.emplace(std::move(value));
    });
  }

  template <class T>
  std::vector<T> await_all(const std::vector<std::optional<T>>& answers) {
    std::vector<T> out;
    for (const std::optional<T>& answer : answers) {
      run_until([&] { return answer.has_value(); });
      out.push_back(*answer);
    }
    return out;
  }

  // Submits all at once and waits for every answer.
  std::vector<Status> ask(std::vector<manager::Queue::Request> requests) {
    std::vector<std::optional<Status>> answers(requests.size());
    for (size_t i = 0; i < requests.size(); ++i) begin(queue->submit(requests[i]), answers[i]);
    return await_all(answers);
  }

  // The same for requests with an id.
  struct Once {
    model::RequestId id;
    manager::Queue::Asked request;
  };
  std::vector<Result<std::string>> ask_once(std::vector<Once> requests) {
    std::vector<std::optional<Result<std::string>>> answers(requests.size());
    for (size_t i = 0; i < requests.size(); ++i)
      begin(queue->submit_once(requests[i].id, requests[i].request), answers[i]);
    return await_all(answers);
  }

  void snapshot_every(uint64_t interval, uint64_t entries_kept) {
    REQUIRE(ask({[&](store::Draft& draft) {
      model::Cluster cluster = *draft.cluster();
      cluster.spec.snapshot_interval = interval;
      cluster.spec.log_entries_for_slow_followers = entries_kept;
      draft.put(cluster);
      return Status{};
    }})[0]);
  }

  uint64_t snapshot_index() {
    const std::lock_guard lock(disk.mutex);
    return disk.content.snapshot.at.index.value;
  }
  // A request that creates a service and returns its id.
  Once create_once(uint64_t number, const std::string& name) {
    return {{{9, number}}, [this, name](store::Draft& draft) -> Result<std::string> {
              ++executed;
              model::ServiceSpec spec;
              spec.name = name;
              spec.task.container.image = "httpd:2.4.34";
              SKEP_TRY_ASSIGN(const model::ServiceId made,
                              requests::create_service(draft, spec, ids));
              return made.str();
            }};
  }

  void found() {
    const Status founded = ask({[&](store::Draft& draft) {
      model::Cluster cluster;
      cluster.id = disk.content.identity.cluster;
      model::Node node;
      node.id = disk.content.identity.node;
      node.role = node.spec.role = model::NodeRole::manager;
      requests::bootstrap_cluster(draft, cluster, node, model::NetworkId{ids.next()});
      model::NodeDescription description;
      description.hostname = "node1";
      return requests::node_ready(draft, node.id, description, "127.0.0.1");
    }})[0];
    REQUIRE(founded);
  }

  manager::Queue::Request create(const std::string& name, uint64_t replicas) {
    return [this, name, replicas](store::Draft& draft) -> Status {
      model::ServiceSpec spec;
      spec.name = name;
      spec.mode = model::Replicated{replicas};
      spec.task.container.image = "httpd:2.4.34";
      SKEP_TRY(requests::create_service(draft, spec, ids));
      return {};
    };
  }

  Disk disk;
  asio::io_context loop;
  base::RandomIds ids;
  std::unique_ptr<manager::Queue> queue;
  size_t executed = 0;  // requests with an id
  bool broke = false;
};

}  // namespace

TEST_CASE_METHOD(
    Bench, "a request whose plan never converges is refused, and the rest of its batch succeeds") {
  const auto answers = ask({create("a", 1), create("restless", 1), create("b", 1)});
  CHECK(answers[0]);
  CHECK(answers[2]);
  REQUIRE_FALSE(answers[1]);
  CHECK(answers[1].error().kind == ErrorKind::internal);
  CHECK_THAT(answers[1].error().message, Catch::Contains("still changing something: restless"));
  CHECK(queue->leading());
  CHECK(queue->store().service_by_name("b"));
  CHECK_FALSE(queue->store().service_by_name("restless"));
  CHECK(ask({create("c", 1)})[0]);
}

// Regression: nodes repeat all reports in a new session, and one batch compared those of 125 nodes.
TEST_CASE_METHOD(Bench, "a client doesn't wait behind large reports that change nothing") {
  using Lane = manager::Queue::Lane;
  std::vector<Lane> order;
  size_t answered = 0;
  for (const Lane lane : {Lane::reports, Lane::reports, Lane::clients}) {
    const auto request = [&, lane](store::Draft&) { return order.push_back(lane), Status(); };
    asio::co_spawn(loop, queue->submit(request, lane, 2'000),
                   [&](const std::exception_ptr&, const Status&) { ++answered; });
  }
  run_until([&] { return answered == 3; });
  CHECK(order == std::vector{Lane::reports, Lane::clients, Lane::reports});
}

TEST_CASE_METHOD(
    Bench, "service create with fifty tasks and their placements is one raft entry and one flush") {
  const size_t entries = disk.normal_entries();
  const size_t persists = disk.persists;
  CHECK(ask({create("web", 50)})[0]);
  CHECK(disk.normal_entries() == entries + 1);
  CHECK(disk.persists == persists + 1);
  size_t assigned = 0;
  queue->store().each_task(
      [&](const auto& task) { assigned += task->status.state == model::TaskState::assigned; });
  CHECK(assigned == 50);
}

TEST_CASE_METHOD(Bench, "concurrent requests share one entry, and each gets its own answer") {
  const size_t entries = disk.normal_entries();
  const auto answers = ask({create("a", 1), create("b", 1), create("A", 1)});
  CHECK(answers[0]);
  CHECK(answers[1]);
  REQUIRE_FALSE(answers[2]);
  CHECK(answers[2].error().kind == ErrorKind::conflict);
  CHECK(disk.normal_entries() == entries + 1);
}

TEST_CASE_METHOD(Bench, "a request that changes nothing costs no entry") {
  const size_t entries = disk.normal_entries();
  CHECK(ask({[](store::Draft&) { return Status{}; }})[0]);
  CHECK(disk.normal_entries() == entries);
}

TEST_CASE_METHOD(Bench, "a large service is created in steps, and a small one doesn't wait for it",
                 "[endurance]") {
  const store::Store& store = queue->store();
  CHECK(ask({create("big", 12'000)})[0]);
  CHECK(ask({create("small", 3)})[0]);
  size_t placed = 0;
  store.each_task_of_service(store.service_by_name("small")->id,
                             [&](const auto& task) { placed += !task->node.none(); });
  CHECK(placed == 3);
  CHECK(store.task_count() < 12'000);
  INFO("the next leader creates the rest");
  restart();
  run_until([&] { return queue->store().task_count() >= 12'003; });
  CHECK(ask({create("last", 1)})[0]);
  CHECK(queue->store().task_count() == 12'004);
}

TEST_CASE_METHOD(Bench, "a client's request overtakes a full lane of the nodes' requests") {
  const size_t posted = 10 * manager::kLaneWeightMax;
  for (size_t i = 0; i < posted; ++i) queue->post([](store::Draft&) { return Status(); });
  CHECK(ask_once({create_once(1, "web")})[0]);
  CHECK(queue->writes_waiting() > posted / 2);
  run_until([&] { return queue->writes_waiting() == 0; });
}

TEST_CASE_METHOD(Bench, "nodes that arrive together get their global tasks in several batches") {
  REQUIRE(ask({[&](store::Draft& draft) -> Status {
    model::ServiceSpec spec;
    spec.task.container.image = "httpd:2.4.34";
    spec.mode = model::Global{};
    for (int i = 0; i < 100; ++i) {
      spec.name = "global" + std::to_string(i);
      SKEP_TRY(requests::create_service(draft, spec, ids));
    }
    return {};
  }})[0]);
  const manager::Queue::Request arrive = [&](store::Draft& draft) {
    const model::NodeId id{ids.next()};
    requests::admit_node(draft, id, model::NodeRole::worker, model::NodeAvailability::active, {});
    return requests::node_ready(draft, id, {}, "10.77.0.2");
  };
  std::set<uint64_t> entries;
  ask(std::vector(30, arrive));
  queue->store().each_node([&](const auto& node) { entries.insert(node->meta.version); });
  CHECK(queue->store().task_count() == 3100);
  CHECK(entries.size() > 3);
}

TEST_CASE_METHOD(Bench, "a restart finds everything that was acknowledged") {
  CHECK(ask({create("web", 3)})[0]);
  restart();
  run_until([&] { return queue->store().service_by_name("web") != nullptr; });
  CHECK(queue->store().task_count() == 3);
}

TEST_CASE_METHOD(Bench, "a restart from a snapshot and the entries after it finds everything") {
  snapshot_every(5, 0);
  for (int i = 0; i < 12; ++i) {
    REQUIRE(ask({create("s" + std::to_string(i), 1)})[0]);
  }
  run_until([&] { return snapshot_index() >= 10; });
  REQUIRE(ask({create("after", 1)})[0]);
  restart();
  run_until([&] { return queue->store().service_by_name("after") != nullptr; });
  CHECK(queue->store().task_count() == 13);
  CHECK(queue->store().service_by_name("s0") != nullptr);
}

// State is persisted only as a snapshot with its index, plus the log after it. So index and data
// can disagree only if a snapshot has the wrong index. The test checks each snapshot on disk, as a
// crash would leave it, while requests continue. Guard: maybe_snapshot uses the index of the exact
// state that it saves.
TEST_CASE_METHOD(Bench, "a snapshot holds exactly the state at its index (trap 1)") {
  snapshot_every(3, 10'000);
  size_t looked_at = 0;
  raft::Index seen;
  for (int i = 0; i < 60; ++i) {
    REQUIRE(ask({create("s" + std::to_string(i), 2)})[0]);
    // The disk may lag far behind, so every tenth request waits for it.
    const auto kept_up = [&] { return snapshot_index() + 6 > queue->store().applied_index(); };
    if (i % 10 == 9) run_until(kept_up);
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
  const std::string last = store::encode(queue->store().dump());
  CHECK(looked_at >= 5);
  // A crash at any point recovers the same state: the snapshot, then the later entries.
  restart();
  run_until([&] { return queue->store().service_by_name("s59") != nullptr; });
  CHECK(store::encode(queue->store().dump()) == last);
}

TEST_CASE_METHOD(Bench,
                 "a failed flush acknowledges nothing and fails this and all later requests") {
  disk.fails = true;
  const auto answers = ask({create("web", 1)});
  REQUIRE_FALSE(answers[0]);
  CHECK(answers[0].error().kind == ErrorKind::unknown_outcome);
  CHECK(queue->store().service_by_name("web") == nullptr);
  run_until([&] { return broke; });
  CHECK_FALSE(queue->leading());
  const auto later = ask({create("next", 1)});
  REQUIRE_FALSE(later[0]);
  CHECK_THAT(later[0].error().message, Catch::Contains("the disk is gone"));
}

TEST_CASE_METHOD(Bench, "a request that arrives during a failing flush is answered too") {
  disk.fails = true;
  std::optional<Status> second;
  const auto answers = ask({[&](store::Draft& draft) -> Status {
    // Submitted while the first request runs on its draft, so it must wait for the next draft.
    begin(queue->submit([](store::Draft&) { return Status{}; }), second);
    return create("web", 1)(draft);
  }});
  REQUIRE_FALSE(answers[0]);
  run_until([&] { return second.has_value(); });
  CHECK_FALSE(second->has_value());
}

TEST_CASE_METHOD(
    Bench,
    "a change too large for an entry is refused entirely, and the rest of its batch succeeds") {
  const auto huge = [&](store::Draft& draft) {
    model::ServiceSpec spec;
    spec.name = "huge";
    spec.mode = model::Replicated{2};
    spec.task.container.image = std::string(raft::kEntryBytesMax, 'x');
    model::Service service;
    service.id = model::ServiceId{ids.next()};
    service.name = "huge";
    draft.put_spec({service.id, 1}, spec);
    draft.put(service);
    return Status{};
  };
  const auto answers = ask({create("a", 1), huge, create("b", 1)});
  CHECK(answers[0]);
  CHECK(answers[2]);
  REQUIRE_FALSE(answers[1]);
  CHECK(answers[1].error().kind == ErrorKind::exhausted);
  CHECK_FALSE(queue->store().service_by_name("huge"));
  CHECK(queue->store().task_count() == 2);
  CHECK(ask({create("web", 1)})[0]);
}

TEST_CASE_METHOD(Bench, "the cluster's time returns to the clock after an entry from the future") {
  // A log whose last entry is an hour in the future.
  const model::WallTime began = queue->now();
  const model::WallTime ahead = began + std::chrono::hours(1);
  store::Transaction transaction{ahead, {store::upsert(*queue->store().cluster())}, {}};
  queue.reset();
  storage::Loaded& log = disk.content;
  log.entries.push_back({log.hard_state.term, log.entries.back().index.next(),
                         raft::EntryKind::normal,
                         std::make_shared<const std::string>(store::encode(transaction))});
  restart();
  REQUIRE(ask({create("web", 1)})[0]);
  CHECK(queue->store().service_by_name("web")->meta.created_at < began + std::chrono::minutes(1));
}

TEST_CASE_METHOD(Bench, "a request retried with its id runs once and gets the same answer") {
  const auto first = ask_once({create_once(1, "web")});
  REQUIRE(first[0]);
  CHECK(queue->store().service_by_name("web")->id.str() == *first[0]);
  const size_t entries = disk.normal_entries();
  const auto again = ask_once({create_once(1, "web")});
  CHECK(again[0] == first[0]);
  CHECK(executed == 1);
  CHECK(disk.normal_entries() == entries);
}

TEST_CASE_METHOD(Bench, "a retry of a request in flight waits for the original") {
  std::optional<Result<std::string>> later;
  auto slow = create_once(1, "web");
  const auto inner = slow.request;
  slow.request = [&](store::Draft& draft) {
    // Submitted while the first request runs on its draft, and answered when that commits.
    const auto once = create_once(1, "web");
    begin(queue->submit_once(once.id, once.request), later);
    return inner(draft);
  };
  const auto answers = ask_once({slow, create_once(1, "web")});
  run_until([&] { return later.has_value(); });
  REQUIRE(answers[0]);
  CHECK(answers[1] == answers[0]);
  CHECK(*later == answers[0]);
  CHECK(executed == 1);
}

TEST_CASE_METHOD(Bench, "a refused request is not remembered, so a retry is evaluated again") {
  REQUIRE(ask_once({create_once(1, "web")})[0]);
  const size_t entries = disk.normal_entries();
  const auto refused = ask_once({create_once(2, "web"), create_once(2, "web")});
  for (const auto& answer : refused) {
    REQUIRE_FALSE(answer);
    CHECK(answer.error().kind == ErrorKind::conflict);
  }
  CHECK(disk.normal_entries() == entries);
  CHECK(queue->store().answered({{9, 2}}) == nullptr);
  CHECK(ask_once({create_once(2, "other")})[0]);
}

TEST_CASE_METHOD(Bench, "a request with an id is remembered even if it changes nothing") {
  const auto nothing = [](store::Draft&) -> Result<std::string> { return std::string("done"); };
  CHECK(ask_once({{{{9, 1}}, nothing}})[0].value() == "done");
  CHECK(queue->store().answered({{9, 1}}));
}

TEST_CASE_METHOD(Bench, "an explicitly requested snapshot compacts the whole log") {
  REQUIRE(ask({create("before", 1)})[0]);
  const raft::Index last = queue->member().raft().last_index();
  queue->snapshot_soon();
  run_until([&] {
    const std::lock_guard lock(disk.mutex);
    const auto& entries = disk.content.entries;
    return disk.content.snapshot.at.index >= last &&
           (entries.empty() || entries.front().index > last);
  });
  // This applies only once. Later entries are kept for slow followers.
  REQUIRE(ask({create("after", 1)})[0]);
  run_until([&] { return queue->store().service_by_name("after") != nullptr; });
  const std::lock_guard lock(disk.mutex);
  CHECK_FALSE(disk.content.entries.empty());
}

TEST_CASE_METHOD(Bench, "answers survive a restart from the log or from a snapshot") {
  snapshot_every(5, 0);
  std::vector<std::string> made;
  for (uint64_t i = 0; i < 12; ++i) {
    made.push_back(ask_once({create_once(i + 1, "s" + std::to_string(i))})[0].value());
  }
  run_until([&] { return snapshot_index() >= 10; });
  restart();
  executed = 0;
  run_until([&] { return queue->store().service_by_name("s11") != nullptr; });
  for (uint64_t i = 0; i < 12; ++i) {
    CHECK(ask_once({create_once(i + 1, "s" + std::to_string(i))})[0].value() == made[i]);
  }
  CHECK(executed == 0);
}

TEST_CASE_METHOD(Bench, "all waiters are notified when a request's outcome is unknown") {
  disk.fails = true;
  const auto answers = ask_once({create_once(1, "web"), create_once(1, "web")});
  for (const auto& answer : answers) {
    REQUIRE_FALSE(answer);
    CHECK(answer.error().kind == ErrorKind::unknown_outcome);
  }
}
