// Tests which manager starts a backup, which backups go, and the cases of the record and of the plans
// that the transcripts in tests/script/backup have no command for.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/data/changes.hpp"
#include "core/data/operations.hpp"
#include "core/data/where.hpp"
#include "core/requests/image_requests.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/status/status.hpp"
#include "features/backup/rules/restore_plan.hpp"
#include "features/backup/rules/retention.hpp"
#include "features/backup/rules/state.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

// Two nodes, of which the first leads, and a backup every hour.
struct BackupWorld : World {
  BackupWorld() : World(2) {
    REQUIRE(keep({.location = "s3:host/bucket", .schedule = "0 * * * *", .keep = "last=1"}));
    REQUIRE(keep(seen_by(0)));
  }

  const model::Backups& state() const { return store().cluster()->backups; }
  Status keep(const model::Backups& next) {
    return ask(model::apply_feature_request, backup::request_for(next), ids(), now());
  }
  std::vector<backup::Step> steps() const {
    std::vector<backup::Step> all;
    for (const backup::Moment& one : backup::plan_backup(store()).moments)
      all.insert(all.end(), one.steps.begin(), one.steps.end());
    return all;
  }
  model::Backups seen_by(size_t index) const {
    return backup::advance(store(), {node(index), node(0), now(), &model::only_utc});
  }
  std::string problems() const {
    std::string text;
    for (const status::Problem& one : status::assess(store(), {now(), node(0)}).problems) {
      if (status::check_name(one.check) == "backups") text += one.what + ";";
    }
    return text;
  }
  model::OperationId lease(const model::Operation& wanted) {
    return ask(data::take_hold, wanted, ids(), now()).value();
  }
  // A service with the volume "data".
  static model::ServiceSpec database(const std::string& label, uint64_t replicas = 1) {
    model::ServiceSpec made = spec("db", replicas);
    made.task.container.mounts.push_back({.source = "data", .target = "/data"});
    if (!label.empty()) made.labels["skep.backup"] = label;
    if (replicas > 1) made.task.placement.emplace().max_replicas_per_node = 1;
  return made;
  }
};

TEST_CASE_METHOD(BackupWorld, "missed backups become one run, which only one manager starts") {
  CHECK(seen_by(0) == state());
  pass(std::chrono::hours(5));
  CHECK(problems() == "a backup is overdue;");
  CHECK(seen_by(1) == state());
  const model::Backups rival =
      backup::advance(store(), {node(1), node(1), now(), &model::only_utc});
  REQUIRE(rival.running_on == node(1));
  REQUIRE(keep(seen_by(0)));
  CHECK_FALSE(keep(rival));
  CHECK(state().running_on == node(0));
  CHECK(problems().empty());
  // The manager restarts, and finds its own run in the store.
  REQUIRE(keep(seen_by(0)));
  CHECK(problems() == "the last backup failed;");
  CHECK(seen_by(0) == state());
}

TEST_CASE_METHOD(BackupWorld, "only the manager that has the folder backs up into it") {
  model::Backups next = state();
  next.folder_node = node(1);
  REQUIRE(keep(next));
  pass(std::chrono::hours(1));
  CHECK(seen_by(0) == state());
  CHECK(seen_by(1).running_on == node(1));
}

TEST_CASE_METHOD(BackupWorld, "a label covers an existing volume, also while it has no task") {
  const model::ServiceId id = start(database(""));
  CHECK(steps().at(0).is_unasked);
  CHECK_FALSE(update(id, database("yes")));
  REQUIRE(update(id, database("exec:sync")));
  CHECK(problems().empty());
  CHECK(steps().at(0).commands ==
        std::vector<backup::Command>{{tasks(id).at(0)->id, "sync", "db"}});
  REQUIRE(scale(id, 0));
  settle();
  CHECK(steps().at(0).item.method == backup::Method::live);
  CHECK(steps().at(0).commands.empty());
  REQUIRE(keep({.revision = state().revision}));
  CHECK(problems() == "no backup covers data;");
}

TEST_CASE_METHOD(BackupWorld, "data without a label is saved only once an upgrade is finished") {
  start(database(""));
  store::Draft held(store());
  model::Cluster cluster = *held.cluster();
  cluster.feature_level = model::FeatureLevel::data_ids;
  held.put(cluster);
  const backup::SavePlan plan = backup::plan_backup(held);
  CHECK(plan.moments.empty());
  CHECK(plan.uncovered == std::vector<std::string>{"data"});
}

TEST_CASE_METHOD(BackupWorld, "without a label, only what is a service's own data is saved") {
  const auto [source, fate] =
      GENERATE(table<std::string, std::string>({{"/srv/app", "saved"},
                                                {"/etc/letsencrypt", "saved"},
                                                {"/etc", "uncovered"},
                                                {"/etc/passwd", "uncovered"},
                                                {"/var/lib/skep/volumes", "uncovered"},
                                                {"/mnt/nfs", "uncovered"},
                                                {"/", ""},
                                                {"/run/app", ""},
                                                {"/mnt/disk/backups", ""},
                                                {"/mnt/disk", "fails"},
                                                {"scratch-{{.Task.ID}}", ""}}));
  CAPTURE(source);
  REQUIRE(keep(
      {.revision = state().revision, .location = "/mnt/disk/backups/", .folder_node = node(0)}));
  REQUIRE(set_availability(1, model::NodeAvailability::pause));
  model::ServiceSpec wanted = spec("app", 1);
  wanted.task.container.mounts = {
      {source.starts_with('/') ? model::MountType::bind : model::MountType::volume, source, "/v"}};
  report_status(*tasks(create(wanted)).at(0),
                {.state = model::TaskState::running, .nonlocal_volumes = {"/mnt/nfs"}});
  const std::vector<backup::Step> all = steps();
  CHECK(fate == (!all.empty()         ? all[0].obstacle.empty() ? "saved" : "fails"
                 : problems().empty() ? ""
                                      : "uncovered"));
}

TEST_CASE_METHOD(BackupWorld, "a mount's backup label beats the service's, on each node") {
  model::ServiceSpec wanted = database("stop", 2);
  wanted.task.container.mounts[0].volume.emplace().labels["skep.backup"] = "off";
  start(wanted);
  CHECK(backup::holdings(store()).size() == 2);
  CHECK(steps().empty());
  CHECK(problems().empty());
}

TEST_CASE_METHOD(BackupWorld, "a backup label that saves nothing is a problem") {
  model::ServiceSpec wanted = database("pause");
  wanted.task.container.mounts = {{model::MountType::bind, "/run/db.sock", "/db.sock"}};
  start(wanted);
  CHECK(problems() == "no backup covers service db (it has no named volume);");
}

TEST_CASE_METHOD(BackupWorld, "a task waits for a lease on the volume that its image declares") {
  model::ServiceSpec wanted = spec("db", 1);
  wanted.labels["skep.anonymous-volumes"] = "keep";
  const std::string name = model::anonymous_volume_name("db.1.anon", "/data");
  lease({.volumes = {name}, .node = node(0), .stops_users = true});
  CHECK(running(start(wanted)) == 0);
}

TEST_CASE_METHOD(BackupWorld, "an unfinished restore outlasts its job and its leader") {
  model::ServiceSpec wanted = database("pause");
  std::string name = "data";
  SECTION("a plain name") {}
  SECTION("a name that depends on the node") {
    wanted.task.container.mounts[0].source = "data-{{.Node.ID}}";
    name = "data-" + node(0).str();
  }
  REQUIRE(set_availability(1, model::NodeAvailability::pause));
  const model::ServiceId id = start(wanted);
  const model::OperationId mark = lease({.volumes = {name, "wal"}, .lasting = true});
  CHECK(lease({.volumes = {name, "wal"}, .lasting = true}) == mark);
  lease({.volumes = {name}, .node = node(0), .stops_users = true, .writes = true});
  settle();
  forget_and_replan();
  settle();
  CHECK(running(id) == 0);
  CHECK(running(start("web", 1)) == 1);
  CHECK(problems() == "a restore is unfinished;");
  REQUIRE(ask(data::end_hold, mark));
  settle();
  CHECK(running(id) == 1);
}

TEST_CASE_METHOD(BackupWorld, "a backup covers a volume on a node that its service has left") {
  model::ServiceSpec wanted = database("pause", 2);
  model::ServiceId id;
  SECTION("because of a constraint") {
    wanted.mode = model::Global();
    id = start(wanted);
    wanted.task.placement.emplace().constraints = {"node.hostname==node1"};
  }
  SECTION("because it was scaled down") {
    wanted.task.container.mounts[0].source =
        GENERATE(as<std::string>(), "data", "data-{{.Node.ID}}");
    id = start(wanted);
    wanted.mode = model::Replicated{1};
  }
  REQUIRE(update(id, wanted));
  settle();
  const std::vector<backup::Moment> found = backup::plan_backup(store()).moments;
  REQUIRE(found.size() == 2);
  CHECK(found[0].services.size() + found[1].services.size() == 1);
}

TEST_CASE_METHOD(BackupWorld, "a global service's label spares another's volume of the same name") {
  model::ServiceSpec each = database("stop"), other = database("live");
  each.mode = model::Global();
  each.task.placement.emplace().constraints = {"node.hostname==node1"};
  other.name = "other";
  other.task.placement.emplace().constraints = {"node.hostname==node2"};
  start(each);
  start(other);
  CHECK(steps().at(1).item.method == backup::Method::live);
}

TEST_CASE("a retention that could keep no backup is refused") {
  for (const char* keep : {"", "daily", "daily=0", "daily=-1", "tag=1", "last=1,", "=1"})
    CHECK_FALSE(backup::validate({.location = "/backups", .keep = keep}));
  CHECK(backup::validate({.location = "/backups", .keep = "last=1,yearly=10"}));
}

TEST_CASE_METHOD(BackupWorld, "a backup's command doesn't run in an older task with privileges") {
  model::ServiceSpec wanted = database("exec:sync", 2);
  wanted.task.container.capability_add = {"CAP_SYS_ADMIN"};
  REQUIRE(update(start(wanted), database("exec:sync", 2)));
  for (const backup::Step& step : steps()) {
    CHECK(step.commands.empty());
    CHECK_FALSE(step.obstacle.empty());
  }
}

TEST_CASE_METHOD(
    BackupWorld,
    "a volume's row is expected from its task's assignment, and goes if that is rejected") {
  model::ServiceSpec wanted = database("pause");
  wanted.task.restart.emplace().condition = model::RestartCondition::none;
  const model::ServiceId id = create(wanted);
  CHECK(steps().at(0).may_be_absent);
  report(*tasks(id).at(0), model::TaskState::rejected);
  CHECK(steps().empty());
}

TEST_CASE_METHOD(
    BackupWorld,
    "a node that calls its volume shared frees its replica, and is still saved by itself") {
  const model::ServiceId id = create(database("pause", 2));
  for (const auto& task : tasks(id))
    report_status(*task, {.state = model::TaskState::running, .nonlocal_volumes = {"data"}});
  REQUIRE(steps().size() == 2);
  CHECK(steps()[0].item.kind == backup::Item::Kind::local);
  CHECK(steps()[0].item.holders.empty());
}

TEST_CASE_METHOD(BackupWorld, "only a manager's word makes a driver's volumes shared") {
  const auto storage = [&] { return data::storage_of(store(), {"mine"}, {}); };
  const auto say_shared = [](model::Node& one) { one.description.shared_drivers = {"mine"}; };
  edit(node(1), say_shared);
  CHECK(storage() == model::Storage::local);
  edit(node(1), [](model::Node& one) { one.manager.emplace(); });
  CHECK(storage() == model::Storage::shared);
  CHECK(data::storage_of(store(), {"mine"}, {{"skep.shared", "false"}}) == model::Storage::local);
}

TEST_CASE_METHOD(BackupWorld, "one service's label doesn't make another's local volume a share") {
  const model::VolumeDriverConfig disk{"local", {{"device", "/dev/sdb"}}};
  const bool is_plain = GENERATE(true, false);
  model::ServiceSpec db = database("pause");
  if (!is_plain) db.task.container.mounts[0].volume.emplace().driver = disk;
  const model::ServiceId id = start(db);
  const model::DataId row = data::at(store(), tasks(id).at(0)->node, "data")->id;
  model::ServiceSpec other = db;
  other.name = "other";
  other.mode = model::Global();
  std::optional<model::VolumeOptions>& options = other.task.container.mounts[0].volume;
  options = options.value_or(model::VolumeOptions());
  options->labels["skep.shared"] = "true";
  start(other);
  CHECK(!store().get(row)->shared);
  db.task.container.mounts = other.task.container.mounts;
  REQUIRE(update(id, db));
  agents_obey();
  CHECK(store().get(row)->shared == !is_plain);
}

TEST_CASE_METHOD(BackupWorld, "a volume is saved unless each of its paths is excluded") {
  model::ServiceSpec db = database("pause");
  db.task.container.mounts.push_back({.source = "data", .target = "/rows"});
  db.labels["skep.backup.exclude"] = "/data";
  const model::ServiceId id = start(db);
  CHECK(steps().size() == 1);
  db.labels["skep.backup.exclude"] = "/data,/rows";
  REQUIRE(update(id, db));
  CHECK(steps().empty());
}

TEST_CASE_METHOD(BackupWorld, "a task that is stopping doesn't bring a forgotten volume back") {
  const model::ServiceId id = start(database("pause"));
  const model::VolumeNews removed{model::VolumeNews::Kind::removed,
                                  {.name = "data", .node = tasks(id).at(0)->node}};
  REQUIRE(remove(id));
  REQUIRE(ask(data::note, removed, ids(), now()));
  agents_obey();
  CHECK(steps().empty());
}

TEST_CASE_METHOD(BackupWorld, "an ended task's history doesn't bring a removed volume back") {
  const model::ServiceId id = start(database("pause"));
  const model::VolumeNews removed{model::VolumeNews::Kind::removed,
                                  {.name = "data", .node = tasks(id).at(0)->node}};
  CHECK_FALSE(ask(data::note, removed, ids(), now()));
  REQUIRE(scale(id, 0));
  agents_obey();
  REQUIRE(ask(data::note, removed, ids(), now()));
  forget_and_replan();
  REQUIRE(remove(id));
  settle();
  CHECK(steps().empty());
}

TEST_CASE_METHOD(BackupWorld, "a removed service's claim goes with its volume") {
  const model::ServiceId id = start(database("pause"));
  const model::VolumeNews removed{model::VolumeNews::Kind::removed,
                                  {.name = "data", .node = tasks(id).at(0)->node}};
  const auto has_claim = [&] {
    return store().first<model::VolumeClaim>([](const auto&) { return true; }) != nullptr;
  };
  REQUIRE(remove(id));
  agents_obey();
  CHECK(has_claim());
  REQUIRE(ask(data::note, removed, ids(), now()));
  CHECK_FALSE(has_claim());
}

TEST_CASE_METHOD(BackupWorld, "a service's `off` doesn't end the backups that a volume asks for") {
  const model::ServiceId id = start(database("off"));
  CHECK(steps().empty());
  const model::VolumeNews labelled{
      model::VolumeNews::Kind::made,
      {.name = "data", .node = tasks(id).at(0)->node, .labels = {{"skep.backup", "pause"}}}};
  REQUIRE(ask(data::note, labelled, ids(), now()));
  CHECK(steps().size() == 1);
}

TEST_CASE("a copy covers its data after a move, and no namesake") {
  const backup::Item saved{.name = "data", .node = {{1, 1}}, .data = {{2, 1}}};
  backup::Item moved = saved, namesake = saved;
  moved.node = {{1, 2}};
  namesake.data = {{2, 2}};
  model::Backups state{.copies = backup::copies_in({.entries = {{saved, {.bytes = 7}}}})};
  CHECK(backup::KnownCopies(state).of(moved).bytes == 7);
  CHECK(backup::KnownCopies(state).of(namesake).bytes == 0);
  state.copies[0].data = {};  // as skep 1.0 has stored it
  CHECK(backup::KnownCopies(state).of(saved).bytes == 7);
}

TEST_CASE_METHOD(BackupWorld, "a backup of skep 1.0 holds a service back whose data it lacks") {
  const model::ServiceId id = start(database(""));
  const model::NodeId home = tasks(id).at(0)->node;
  REQUIRE(scale(id, 0));
  agents_obey();
  store::Draft saved(store());
  model::Cluster cluster = *saved.cluster();
  cluster.feature_level = model::FeatureLevel::base;
  saved.put(cluster);
  model::VolumeClaim claim = *saved.first<model::VolumeClaim>([](const auto&) { return true; });
  claim.place = data::place_of(saved, claim);
  claim.data = {};
  saved.put_data(claim);
  World fresh{1, std::nullopt, 1};
  const auto plan_with = [&](const backup::Manifest& manifest) {
    return backup::plan_restore({saved, manifest, fresh.store(), {}, now()}, fresh.ids()).value();
  };
  CHECK_THAT(plan_with({}).left_out.at(0), Catch::Contains("data has no copy"));
  CHECK(plan_with({.entries = {{{.name = "data", .node = home}}}}).stacks.size() == 1);
  CHECK(backup::plan_restore({store(), {}, saved, {}, now()}, ids()).error().kind ==
        ErrorKind::precondition);
}

TEST_CASE("the retention keeps the newest backup of each period, and all that are pinned") {
  const model::WallTime now = model::WallTime() + std::chrono::days(1000);
  std::vector<backup::Listed> all;
  const auto add = [&](const char* id, int hours_ago) -> backup::Listed& {
    return all.emplace_back(
        backup::Listed{id, id, "ours", now + std::chrono::hours(-hours_ago), /*complete=*/true});
  };
  add("future", -500);
  add("partial-new", 1).complete = false;
  add("partial-next", 2).complete = false;
  add("today", 3);
  add("today-early", 20);
  add("yesterday", 30);
  add("older", 60);
  add("partial-old", 70).complete = false;
  add("pinned", 900).pinned = true;
  add("theirs", 900).cluster = "theirs";
  std::string going;
  for (const backup::Listed& one : backup::expired(all, "ours", "last=1,daily=2", now))
    going += one.id + " ";
  CHECK(going == "partial-next today-early older partial-old ");
  backup::sort_backups(all, now);
  CHECK(all.back().id == "partial-new");
}

TEST_CASE("a manifest of a newer skep, or with a damaged entry, is refused") {
  backup::Manifest manifest{
      .version = backup::kManifestVersion,
      .entries = {{{.name = "data", .node = {{1, 1}}}, {"1a2b", "/data.tar"}}}};
  CHECK(backup::validate(manifest));
  manifest.entries[0].item.name = "/srv/../etc";
  CHECK(backup::validate(manifest).error().kind == ErrorKind::invalid);
  ++manifest.version;
  CHECK(backup::validate(manifest).error().kind == ErrorKind::precondition);
}

// A cluster, and a new one into which its state is restored.
struct TwoClusters {
  World old{2}, fresh{2, std::nullopt, 1};

  backup::RestorePlan plan(const store::View& into) {
    return backup::plan_restore({old.store(), {}, into, {}, old.now()}, fresh.ids()).value();
  }
};

TEST_CASE_METHOD(TwoClusters,
                 "users come back in a new cluster, but not in the one that removed them") {
  REQUIRE(old.ask(requests::add_user, requests::NewUser{{"ann"}, "root", "key"}));
  CHECK(plan(fresh.store()).users.size() == 1);
  store::Draft later(old.store());
  REQUIRE(requests::remove_user(later, "ann"));
  CHECK(plan(later).users.empty());
}

TEST_CASE_METHOD(TwoClusters, "a restored image leaves its name to a newer build") {
  const std::string name = "docker.io/library/httpd:2.4.34";
  old.start("web", 1);
  REQUIRE(old.ask(requests::add_stored_image, model::StoredImage{name, "sha256:old"}));
  store::Draft draft(fresh.store());
  REQUIRE(requests::add_stored_image(draft, {name, "sha256:new"}));
  REQUIRE(requests::add_stored_image(draft, plan(draft).images.at(0)));
  CHECK(draft.cluster()->images.size() == 2);
  CHECK_FALSE(draft.cluster()->images.at(0).replaced);
}

TEST_CASE_METHOD(TwoClusters,
                 "a service whose port is taken is left out, and the others are restored") {
  model::ServiceSpec web = World::spec("web", 1);
  web.endpoint.emplace().ports = {{.target = 80, .published = 8080}};
  old.start(web);
  old.start("other", 1);
  web.name = "rival";
  fresh.start(web);
  const backup::RestorePlan made = plan(fresh.store());
  CHECK(made.stacks.size() == 1);
  CHECK_THAT(made.left_out.at(0), Catch::StartsWith("service web: "));
}

}  // namespace
}  // namespace skep::test
