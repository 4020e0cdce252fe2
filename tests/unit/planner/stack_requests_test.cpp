// Tests deploys and rollbacks of whole stacks.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/stack_requests.hpp"

#include <catch2/catch.hpp>

#include "core/requests/rollout_requests.hpp"
#include "core/store/split.hpp"
#include "core/store/transaction_codec.hpp"
#include "tests/unit/planner/world.hpp"

using namespace skep;

namespace {

// A stack of two services with a network and a secret. Tests edit `file`, and deploy it.
struct StackWorld : test::World {
  StackWorld() : World(2) {
    file.networks = {{.name = "app_net"}};
    file.secrets = {{"app_key", {}, "one", ""}};
    file.services = {spec("app_web", 1), spec("app_db", 1)};
    web().task.networks = {{.target = "app_net"}};
    web().task.container.secrets = {{.name = "app_key", .target = "key"}};
  }
  model::ServiceSpec& web() { return file.services[0]; }
  model::ServiceSpec& db() { return file.services[1]; }
  static void publish(model::ServiceSpec& service, uint16_t port) {
    service.endpoint.emplace().ports = {{.target = 80, .published = port}};
  }

  model::StackChange planned() const {
    model::StackChange change = file;
    REQUIRE(requests::plan_deploy(store(), change));
    return change;
  }
  // Returns the error, or "". The change then runs its course.
  std::string apply(const Result<model::StackChange>& change) {
    if (!change) return change.error().message;
    const Status done = ask(requests::change_stack, *change, ids(), now());
    for (int step = 0; step < 6; ++step) {
      agents_obey();
      pass(std::chrono::seconds(3));
    }
    return done ? "" : done.error().message;
  }
  std::string deploy() { return apply(planned()); }
  std::string roll_back(uint64_t to = 0) {
    return apply(requests::plan_rollback(store(), "app", to));
  }

  model::Service service(const std::string& name) const { return *stack().services.at(name); }
  model::ServiceSpec stored(const std::string& name) const {
    return *store().spec_of(service(name));
  }
  requests::Stack stack() const { return requests::read_stack(store(), "app"); }
  std::string history() const {
    std::string text;
    for (const auto& revision : stack().revisions) {
      text += revision->reason + ":";
      for (const std::string& name : revision->changed) text += " " + name;
      text += "; ";
    }
    return text;
  }

  model::StackChange file{.stack = "app"};
};

}  // namespace

TEST_CASE_METHOD(StackWorld, "a second deploy of the same file writes nothing") {
  publish(web(), 0);
  REQUIRE(deploy() == "");
  CHECK(running(service("app_web").id) == 1);
  const uint64_t before = entries();
  REQUIRE(deploy() == "");
  CHECK(entries() == before);
  CHECK(history() == "deploy: app_db app_web; ");
}

TEST_CASE_METHOD(StackWorld, "a deploy whose last service is refused leaves nothing behind") {
  model::ServiceSpec other = spec("other", 0);
  publish(other, 8080);
  create(other);
  const uint64_t before = entries();
  SECTION("its port is taken") {
    publish(db(), 8080);
    CHECK_THAT(deploy(), Catch::StartsWith("service app_db: port '8080' is already in use"));
  }
  SECTION("its name is taken outside the stack") {
    db().name = "other";
    CHECK_THAT(deploy(), Catch::Contains("service other already exists"));
  }
  SECTION("its secret is missing") {
    db().task.container.secrets = {{.name = "pw", .target = "pw"}};
    CHECK_THAT(deploy(), Catch::Contains("secret pw not found"));
  }
  SECTION("it is too large") {
    db().task.container.env.assign(6, "A=" + std::string(60'000, 'x'));
    CHECK_THAT(deploy(), Catch::Contains("split the stack"));
  }
  CHECK(entries() == before);
}

TEST_CASE_METHOD(StackWorld, "a stack's revisions go when its last service loses the label") {
  REQUIRE(deploy() == "");
  for (const std::string name : {"app_web", "app_db"}) {
    CHECK(history() != "");
    model::ServiceSpec alone = stored(name);
    alone.labels.erase(model::kStackLabel);
    REQUIRE(update(service(name).id, alone));
  }
  CHECK(history() == "");
}

TEST_CASE_METHOD(StackWorld, "two services of a stack swap their ports") {
  publish(web(), 80);
  publish(db(), 81);
  REQUIRE(deploy() == "");
  std::swap(web().endpoint, db().endpoint);
  REQUIRE(deploy() == "");
  CHECK(service("app_web").ports.at(0).published == 81);
  CHECK(service("app_db").ports.at(0).published == 80);
}

TEST_CASE_METHOD(StackWorld,
                 "an edited secret rolls its service, and lives as long as its revision") {
  for (size_t edit = 0; edit < requests::kStackRevisionsMax + 3; ++edit) {
    file.secrets[0].data = std::to_string(edit);
    REQUIRE(deploy() == "");
  }
  CHECK(stored("app_web").task.container.secrets.at(0).name == "app_key-v13");
  CHECK(service("app_db").spec_version == 1);
  CHECK(!store().by_name<model::Secret>("app_key-v3"));
  CHECK(roll_back(3) == "stack app has no revision 3; see `skep stack history`");
  REQUIRE(roll_back(4) == "");
  CHECK(stored("app_web").task.container.secrets.at(0).name == "app_key-v4");
  CHECK(store().by_name<model::Secret>("app_key-v4"));
}

TEST_CASE_METHOD(StackWorld, "failed deploys don't push the releases out of the history") {
  file.goes_back = true;
  for (const char* image : {"web:1", "web:2"}) {
    web().task.container.image = image;
    REQUIRE(deploy() == "");
  }
  web().task.placement.emplace().constraints = {"node.hostname==nowhere"};
  for (size_t attempt = 0; attempt < requests::kStackRevisionsMax; ++attempt) {
    REQUIRE(deploy() == "");
    settle();
    REQUIRE(stack().revisions.back()->rollback_to != 0);
  }
  CHECK(stack().revisions.size() == requests::kStackRevisionsMax);
  REQUIRE(roll_back() == "");
  CHECK(stored("app_web").task.container.image == "web:1");
  CHECK(roll_back() == "stack app has no earlier revision");
}

TEST_CASE_METHOD(StackWorld, "a release that a person has undone is no way back, however old") {
  for (const char* image : {"web:1", "web:2", "web:3", "web:4"}) {
    web().task.container.image = image;
    REQUIRE(deploy() == "");
    if (stack().newest() > 2) REQUIRE(roll_back() == "");
  }
  for (size_t round = 0; round < requests::kStackRevisionsMax; ++round) {
    REQUIRE(apply(requests::plan_state(store(), "app", requests::StackState::stopped)) == "");
    REQUIRE(apply(requests::plan_state(store(), "app", requests::StackState::started)) == "");
  }
  REQUIRE(roll_back() == "");
  CHECK(stored("app_web").task.container.image == "web:1");
}

TEST_CASE_METHOD(StackWorld,
                 "a replica that is down with a failing check doesn't wait for the timeout") {
  using namespace std::chrono_literals;
  file.goes_back = true;
  db().labels[model::kStartupLabel] = "compose";
  db().task.container.mounts = {{.source = "data", .target = "/data"}};
  db().task.container.health_check = {.test = {"CMD", "ready"}, .start_period = 100s};
  REQUIRE(deploy() == "");
  const bool may_convert = GENERATE(false, true);
  (may_convert ? db().task.container.image : db().task.container.hostname) = "other";
  REQUIRE(ask(requests::change_stack, planned(), ids(), now()));
  const auto act = [&](const model::Task& task) {
    using model::TaskState;
    if (task.ended()) return;
    if (!task.wanted()) return report(task, TaskState::shutdown);
    if (task.spec_version == 1) return;
    if (task.desired == TaskState::ready) return report(task, TaskState::ready);
    model::TaskStatus status{.state = TaskState::starting, .container = model::ContainerStatus()};
    status.conditions.set({model::ConditionKind::probe_failed, "not ready"});
    report_status(task, status);
  };
  const auto deploy_after = [&](std::chrono::seconds time) {
    for (; time > 0s; time -= 1s, pass(1s)) {
      for (const auto& task : tasks(service("app_db").id)) act(*task);
    }
    return stack().revisions.at(1)->deploy;
  };
  CHECK(deploy_after(185s).why == "");  // its start period, and three checks
  CHECK(deploy_after(15s).why == (may_convert
                                      ? ""
                                      : "app_db has failed: not ready (if it needs longer to "
                                        "start, raise its check's start_period)"));
}

TEST_CASE_METHOD(StackWorld, "a rollback undoes additions, removals and a change of mode") {
  REQUIRE(deploy() == "");
  CHECK(roll_back() == "stack app has no earlier revision");
  web().mode = model::Global();
  db().name = "app_cache";
  file.removed = {"app_db"};
  REQUIRE(deploy() == "");
  CHECK(running(service("app_web").id) == 2);
  REQUIRE(roll_back() == "");
  CHECK(stack().revisions.back()->services == stack().revisions.front()->services);
  CHECK(running(service("app_db").id) == 1);
}

TEST_CASE_METHOD(StackWorld,
                 "a rollback stops a job, and neither it nor the old file runs it again") {
  db().mode = GENERATE(model::Mode(model::ReplicatedJob()), model::Mode(model::GlobalJob()));
  REQUIRE(deploy() == "");
  const std::string image = std::exchange(db().task.container.image, "migrate:2");
  REQUIRE(deploy() == "");
  REQUIRE(roll_back() == "");
  CHECK(stored("app_db").task.container.image == image);
  db().task.container.image = image;
  REQUIRE(deploy() == "");
  join();
  forget_and_replan();
  CHECK(tasks(service("app_db").id).empty());
  db().task.container.image = "migrate:3";
  REQUIRE(deploy() == "");
  CHECK(running(service("app_db").id) > 0);
}

TEST_CASE_METHOD(StackWorld,
                 "a change by hand outdates a plan, and is what a rollback returns to") {
  REQUIRE(deploy() == "");
  web().task.container.image = "web:2";
  const model::StackChange outdated = planned();
  REQUIRE(scale(service("app_db").id, 3));
  CHECK(apply(outdated) == "stack app was changed in the meantime; try again");
  REQUIRE(deploy() == "");
  REQUIRE(roll_back() == "");
  CHECK(running(service("app_db").id) == 3);
  CHECK(history() ==
        "deploy: app_db app_web; changed outside a deploy: app_db; "
        "deploy: app_db app_web; rollback to 2: app_db app_web; ");
}

TEST_CASE_METHOD(StackWorld, "a network that should become internal is refused, not left open") {
  REQUIRE(deploy() == "");
  file.networks[0].internal = true;
  CHECK(requests::plan_deploy(store(), file).error().kind == ErrorKind::conflict);
}

TEST_CASE_METHOD(StackWorld,
                 "a second rollback goes further back, not to the deploy that was undone") {
  for (const char* image : {"web:1", "web:2", "web:broken"}) {
    web().task.container.image = image;
    REQUIRE(deploy() == "");
  }
  REQUIRE(roll_back() == "");
  REQUIRE(roll_back() == "");
  CHECK(stored("app_web").task.container.image == "web:1");
}

TEST_CASE_METHOD(StackWorld, "a stack isn't changed while it has a canary") {
  db().mode = model::Replicated{3};
  REQUIRE(deploy() == "");
  model::ServiceSpec next = stored("app_db");
  next.task.container.image = "db:2";
  const model::Service row = service("app_db");
  REQUIRE(ask([&](store::Draft& draft) {
    return requests::begin_canary(draft, row.id, row.meta.version, next, 1);
  }));
  CHECK_THAT(deploy(), Catch::Contains("app_db has a canary"));
}

TEST_CASE_METHOD(StackWorld, "the history goes with the last service") {
  REQUIRE(deploy() == "");
  for (const auto& entry : stack().services) {
    CHECK(history() != "");
    REQUIRE(ask(requests::remove_service, entry.second->id));
  }
  CHECK(history() == "");
}

TEST_CASE_METHOD(StackWorld,
                 "however a deploy is split, its services and its revision share an entry") {
  REQUIRE(deploy() == "");
  const model::ServiceId removed = service("app_db").id;
  file.secrets[0].data = "two";
  db().name = "app_cache";
  file.removed = {"app_db"};
  planner::Planner leader(ids());
  leader.reset(store());
  store::Draft draft(store());
  REQUIRE(requests::change_stack(draft, planned(), ids(), now()));
  draft.answer({ids().next()}, std::string());
  REQUIRE(leader.run(draft, now()));
  const std::vector<store::Part> parts = store::split(draft, now(), 1);
  REQUIRE(parts.size() > 4);

  store::Store follower = store();
  uint64_t index = entries();
  const uint64_t after = requests::read_stack(draft, "app").fingerprint;
  for (const store::Part& part : parts) {
    follower.apply(++index, store::decode_transaction(part.bytes).value());
    const uint64_t seen = requests::read_stack(follower, "app").fingerprint;
    if (seen == stack().fingerprint) continue;
    REQUIRE(seen == after);
    CHECK(follower.by_name<model::Secret>("app_key-v2"));
    // The rest may be lost with the leader. The next one then stops the removed service's task.
    leader.reset(follower);
    store::Draft rest(follower);
    REQUIRE(leader.run(rest, now()));
    CHECK(!rest.task(tasks(removed).at(0)->id)->wanted());
  }
  CHECK(requests::read_stack(follower, "app").fingerprint == after);
}

TEST_CASE_METHOD(StackWorld, "one deploy can swap two HTTPS names, but not give one out twice") {
  db().task.networks = web().task.networks;
  web().labels["skep.https"] = "www.test";
  db().labels["skep.https"] = "next.test";
  REQUIRE(deploy() == "");
  std::swap(web().labels, db().labels);
  REQUIRE(deploy() == "");
  CHECK(stored("app_db").labels.at("skep.https") == "www.test");
  web().labels = db().labels;
  CHECK(deploy().ends_with("already serves www.test; add --prune if it was renamed"));
  CHECK(roll_back() == "");
}
