// Tests creating, relabelling and removing configs and secrets, and their use by services.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/file_requests.hpp"

#include <catch2/catch.hpp>

#include "core/store/files.hpp"
#include "core/store/state_codec.hpp"
#include "tests/unit/planner/world.hpp"

using namespace skep;
using test::World;

namespace {

model::FileSpec spec(const std::string& name, size_t bytes = 3) {
  return {name, {{"a", "b"}}, std::string(bytes, 'x'), ""};
}

Result<model::ConfigId> create(World& world, const model::FileSpec& wanted) {
  return world.ask(requests::create_file<model::Config>, wanted, world.ids());
}

Status update(World& world, model::ConfigId id, const model::FileSpec& wanted) {
  return world.ask([&](store::Draft& draft) {
    return requests::update_file<model::Config>(draft, id, draft.config(id)->meta.version, wanted);
  });
}

}  // namespace

TEST_CASE("a config is created, found by name, and removed") {
  World world(1);
  const auto id = create(world, spec("site.conf"));
  REQUIRE(id);
  CHECK(world.store().config(*id)->spec == spec("site.conf"));
  CHECK(world.store().config(*id)->meta.version == world.entries());
  CHECK(world.store().by_name<model::Config>("SITE.CONF")->id == *id);
  const auto remove = [&] { return world.ask(requests::remove_file<model::Config>, *id); };
  REQUIRE(remove());
  CHECK(world.store().by_name<model::Config>("site.conf") == nullptr);
  CHECK(remove().error().kind == ErrorKind::not_found);
}

TEST_CASE("a duplicate config name is refused, even within one batch") {
  World world(1);
  REQUIRE(create(world, spec("a")));
  const auto again = create(world, spec("A"));
  REQUIRE_FALSE(again);
  CHECK(again.error() == Error{ErrorKind::conflict,
                               "name conflicts with an existing object: config A already exists"});
  world.ask([&](store::Draft& draft) {
    CHECK(requests::create_file<model::Config>(draft, spec("b"), world.ids()));
    CHECK_FALSE(requests::create_file<model::Config>(draft, spec("b"), world.ids()));
  });
}

TEST_CASE("a config needs a valid name and 1 byte to 1000 KiB of data") {
  World world(1);
  CHECK(create(world, spec("largest", model::kConfigs.data_bytes_max)));
  CHECK(create(world, spec("larger", model::kConfigs.data_bytes_max + 1)).error().kind ==
        ErrorKind::invalid);
  CHECK(create(world, spec("empty", 0)).error().kind == ErrorKind::invalid);
  for (const char* name : {"", "-a", "a.", "a b", "a/b"}) CHECK_FALSE(create(world, spec(name)));
  CHECK(create(world, spec(std::string(64, 'a'))));
  CHECK_FALSE(create(world, spec(std::string(65, 'a'))));
  model::FileSpec labelled = spec("labelled", model::kConfigs.data_bytes_max);
  labelled.labels["long"] = std::string(20'000, 'l');
  CHECK(create(world, labelled).error().kind == ErrorKind::too_large);
}

TEST_CASE("only a config's labels can change, and resending its data is no change") {
  World world(1);
  const model::ConfigId id = create(world, spec("a")).value();
  const uint64_t before = world.entries();
  CHECK(update(world, id, spec("a")));
  CHECK(world.entries() == before);
  model::FileSpec labelled = spec("a");
  labelled.labels = {{"c", "d"}};
  CHECK(update(world, id, labelled));
  CHECK(world.store().config(id)->spec == labelled);
  CHECK(update(world, id, spec("a", 4)).error().kind == ErrorKind::invalid);
  CHECK(update(world, id, spec("b")).error().kind == ErrorKind::invalid);
  const Status late = world.ask([&](store::Draft& draft) {
    return requests::update_file<model::Config>(draft, id, before, spec("a"));
  });
  CHECK(late.error().message == "update out of sequence");
}

TEST_CASE("a config is part of the snapshot") {
  World world(1);
  const model::ConfigId id = create(world, spec("a", 100'000)).value();
  auto state = store::decode_state(store::encode(world.store().dump()));
  REQUIRE(state);
  store::Store loaded;
  loaded.load(world.entries(), std::move(*state));
  CHECK(*loaded.config(id) == *world.store().config(id));
  CHECK(loaded.by_name<model::Config>("a")->id == id);
}

namespace {

// A service "db" that runs with the secret "old". The secret "new" is unused.
struct SecretWorld : World {
  SecretWorld() : World(1) {
    wanted.task.container.secrets = {reference("old")};
    db = start(wanted);
    next = reference("new");
  }
  model::FileReference reference(const std::string& name) {
    const auto id = ask([&](store::Draft& draft) {
      return requests::create_file<model::Secret>(draft, {name, {}, "password", ""}, ids());
    });
    return {id.value().str(), name, "password"};
  }
  Status use(const std::vector<model::FileReference>& secrets) {
    wanted.task.container.secrets = secrets;
    return update(db, wanted);
  }
  Status remove(const std::string& name) {
    return ask([&](store::Draft& draft) {
      return requests::remove_file<model::Secret>(draft, draft.by_name<model::Secret>(name)->id);
    });
  }
  void replace_tasks() {
    for (int step = 0; step < 8; ++step) agents_obey();
  }

  model::ServiceSpec wanted = World::spec("db", 2);
  model::ServiceId db;
  model::FileReference next;
};

}  // namespace

TEST_CASE_METHOD(SecretWorld, "a secret can't be removed while a task may still start with it") {
  CHECK(remove("old").error().message ==
        "secret 'old' is in use by the following service: db; remove it from each service first");
  REQUIRE(use({next}));
  CHECK_FALSE(remove("new"));
  CHECK_FALSE(remove("old"));  // the second slot still has the secret
  replace_tasks();
  CHECK(remove("old"));
  REQUIRE(ask(requests::remove_service, db));
  CHECK(remove("new"));  // although its tasks haven't stopped, as `stack rm` needs it
}

// Regression: the task was wanted again, and its node was told to start it without the secret.
TEST_CASE_METHOD(SecretWorld,
                 "a lost task that has yet to start doesn't return without its secret") {
  wanted.mode = model::Replicated{3};
  REQUIRE(use(wanted.task.container.secrets));
  lose(0);
  REQUIRE(use({next}));
  REQUIRE(remove("old"));
  regain(0);
  size_t kept = 0;
  for (const auto& task : tasks(db)) {
    if (!task->wanted() || store().spec_of(*task)->task == wanted.task) continue;
    ++kept;
    CHECK(task->status.state == model::TaskState::running);
  }
  CHECK(kept == 2);
}

// Regression: a waiting service went on creating tasks of an old version whose secret was gone.
TEST_CASE_METHOD(SecretWorld, "a service that waits starts no old version without its secret") {
  const bool is_global = GENERATE(false, true);
  if (is_global) {
    REQUIRE(ask(requests::remove_service, db));
    wanted.mode = model::Global();
    db = start(wanted);
    join();
  }
  lose(0);
  REQUIRE(use({next}));
  for (int step = 0; is_global && step < 2; ++step) agents_obey();  // prepare, stop
  REQUIRE(remove("old"));
  wanted.labels["skep.depends-on"] = "missing";
  REQUIRE(use({}));
  regain(0);
  if (is_global) join();
  for (const auto& task : tasks(db)) {
    if (task->status.state == model::TaskState::running) report(*task, model::TaskState::failed);
  }
  size_t wanted_tasks = 0;
  for (const auto& task : tasks(db)) {
    if (!task->wanted()) continue;
    ++wanted_tasks;
    CHECK(store::files_exist(store(), store().spec_of(*task)->task.container));
    if (task->spec_version == store().service(db)->spec_version) CHECK_FALSE(task->node);
  }
  CHECK(wanted_tasks == (is_global ? 3 : 2));
}

TEST_CASE_METHOD(SecretWorld, "a drain doesn't wait for a replacement that is held back") {
  lose(0);
  REQUIRE(use({next}));
  REQUIRE(remove("old"));
  wanted.labels["skep.depends-on"] = "missing";
  wanted.update.emplace().order = model::UpdateOrder::start_first;
  REQUIRE(use({}));
  regain(0);
  const uint64_t id_before = ids().next().low;
  REQUIRE(set_availability(0, model::NodeAvailability::drain));
  CHECK(ids().next().low - id_before == 3);  // one new task for each slot
  for (const auto& task : tasks(db)) CHECK(task->wanted() == task->node.none());
}

TEST_CASE_METHOD(SecretWorld, "a rollback never leads to a spec whose secret is gone") {
  wanted.update.emplace().failure_action = model::UpdateFailureAction::rollback;
  REQUIRE(use({next}));
  replace_tasks();
  CHECK_FALSE(remove("old"));  // the update is still watched, and may roll back by itself
  pass(std::chrono::seconds(6));
  REQUIRE(remove("old"));
  const Status rolled_back = roll_back(db);
  CHECK(rolled_back.error().message ==
        "the previous spec can't run any more: secret not found: old");
}

TEST_CASE_METHOD(SecretWorld, "a reference that can't work is refused with the reason") {
  const auto refusal = [&](const std::vector<model::FileReference>& secrets) {
    const uint64_t before = entries();
    const Status used = use(secrets);
    CHECK(entries() == before);
    return used ? "" : used.error().message;
  };
  CHECK(refusal({{"no id", "new", "t"}}) == "secret not found: new");
  CHECK(refusal({{next.id, "old", "t"}}) == "secret not found: old");
  CHECK_THAT(refusal({{next.id, "new", "../.."}}),
             Catch::EndsWith("secret new has an invalid file name"));
  CHECK_THAT(refusal({{next.id, "new", "t", "postgres"}}),
             Catch::EndsWith("uid and gid must be numbers"));
  CHECK_THAT(refusal({next, {next.id, "new", "/run/secrets/password"}}),
             Catch::EndsWith("have a conflicting target: /run/secrets/password"));
}

TEST_CASE_METHOD(SecretWorld,
                 "a secret's labels can change without its data, which has 500 KiB at most") {
  const auto old = store().by_name<model::Secret>("old");
  ask([&](store::Draft& draft) {
    const auto update = [&](const model::FileSpec& sent) {
      return requests::update_file<model::Secret>(draft, old->id, old->meta.version, sent);
    };
    CHECK(update({"old", {}, "other", ""}).error().message ==
          "only updates to Labels are allowed; for new data, create one with another name");
    CHECK(update({"old", {{"a", "b"}}, "", ""}));
    CHECK_FALSE(requests::create_file<model::Secret>(
        draft, {"big", {}, std::string(512'001, 'x'), ""}, ids()));
  });
  CHECK(store().get(old->id)->spec == model::FileSpec{"old", {{"a", "b"}}, "password", ""});
}

// Bug: the second change cleared the update's status, and with it the check of older tasks.
TEST_CASE("a config stays while a paused node's task has it, also after further changes") {
  World world(2);
  const model::ConfigId config = *create(world, spec("old"));
  model::ServiceSpec wanted = World::spec("agent", 1);
  wanted.mode = model::Global();
  wanted.task.container.configs = {{config.str(), "old", "/old"}};
  const model::ServiceId service = world.create(wanted);
  REQUIRE(world.set_availability(0, model::NodeAvailability::pause));
  wanted.task.container.configs.clear();
  for (const char* label : {"first", "second"}) {
    wanted.labels[label] = "";
    REQUIRE(world.update(service, wanted));
    for (int step = 0; step < 3; ++step) world.agents_obey();  // prepare, stop, start
    world.pass(std::chrono::minutes(1));
  }
  REQUIRE_FALSE(world.store().service(service)->rollout);
  CHECK_FALSE(world.ask(requests::remove_file<model::Config>, config));
}

TEST_CASE("only a system service can use a system config or network") {
  World world(1);
  const std::string config = create(world, spec("skep-system-a")).value().str();
  const std::string network = world.add_network("skep-system-b").value().str();
  model::ServiceSpec mounts = World::spec("web", 1);
  mounts.task.container.configs.push_back({config, "SKEP-system-a", "/a", "0", "0", 0444});
  model::ServiceSpec joins = World::attached("db", 1, {network});
  for (model::ServiceSpec* wanted : {&mounts, &joins}) {
    CHECK_THAT(test::message_of(world.add_service(*wanted)), Catch::Contains("are reserved"));
    wanted->name = "skep-system-" + wanted->name;
    CHECK(test::message_of(world.add_service(*wanted)) == "");
  }
}
