// Tests the plan of a restore, into a new cluster and into the one that made the backup.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/restore_plan.hpp"

#include <catch2/catch.hpp>

#include "core/requests/image_requests.hpp"
#include "core/requests/stack_requests.hpp"
#include "core/requests/volume_requests.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {

// `old` has node1 and node2, and `fresh` has new1 and new2.
struct TwoClusters {
  World old{2};
  store::Store fresh;
  planner::RestoreWish wish;

  TwoClusters() {
    store::Draft draft(fresh);
    model::Node node{.id = {{9, 1}}};
    node.status.state = model::NodeState::ready;
    node.description.hostname = "new1";
    requests::bootstrap_cluster(draft, {.id = {{9, 8}}}, node, {{9, 9}});
    node.id = {{9, 2}};
    node.description.hostname = "new2";
    draft.put(node);
    fresh.apply(1, draft.transaction(old.now()));
  }
  // Runs a service on node2, and backs up its volumes.
  void run(const std::string& name, const std::vector<std::string>& volumes,
           const std::vector<std::string>& constraints = {}) {
    REQUIRE(old.set_availability(0, model::NodeAvailability::pause));
    model::ServiceSpec spec = World::spec(name, 1);
    spec.task.placement = model::Placement{constraints};
    for (const std::string& volume : volumes) {
      spec.task.container.mounts.push_back({model::MountType::volume, volume, "/" + volume});
      wish.volumes.push_back({volume, old.node(1), "node2", {name}});
    }
    old.start(spec);
    REQUIRE(old.set_availability(0, model::NodeAvailability::active));
  }
  Result<planner::RestorePlan> plan(const store::View& into) {
    return planner::plan_restore(old.store(), into, wish, old.now());
  }
};

TEST_CASE_METHOD(TwoClusters, "a substitute gets a lost node's volumes, labels and constraints") {
  REQUIRE(old.set_labels(1, {{"disk", "ssd"}}));
  run("db", {"data", "wal"}, {"node.hostname==node2", "node.labels.disk==ssd"});
  wish.substitutes["node2"] = "new2";
  const planner::RestorePlan made = plan(fresh).value();
  const model::NodeId new2{{9, 2}};
  CHECK(made.volumes.at(0).node == new2);
  CHECK(made.volumes.at(1).node == new2);
  CHECK(made.claims.size() == 2);
  CHECK(made.nodes.at(new2).spec.labels.at("disk") == "ssd");
  CHECK(made.stacks.at(0).services.at(0).task.placement->constraints.at(0) ==
        "node.hostname==new2");
  store::Draft draft(fresh);
  REQUIRE(requests::change_stack(draft, made.stacks.at(0), old.ids()));
  CHECK(plan(draft).value().stacks.empty());
}

TEST_CASE_METHOD(TwoClusters, "a restore leaves out a service whose data has no backup") {
  run("db", {"data", "wal"});
  wish.volumes.pop_back();
  CHECK(plan(fresh).value().stacks.empty());
  CHECK(plan(fresh).value().claims.empty());
  CHECK_THAT(plan(fresh).value().left_out.at(0),
             Catch::StartsWith("service db: wal has no backup"));
  wish.allow_empty = true;
  CHECK(plan(fresh).value().stacks.size() == 1);
}

TEST_CASE_METHOD(TwoClusters, "a restore on the same nodes names the data that has no backup") {
  run("db", {"data", "wal"});
  wish.volumes.pop_back();
  store::Draft later(old.store());
  REQUIRE(requests::remove_service(later, later.service_by_name("db")->id));
  CHECK_THAT(plan(later).value().notes.at(0), Catch::StartsWith("wal has no backup, so"));
}

TEST_CASE_METHOD(TwoClusters, "a restore says that a bind mount has no backup") {
  model::ServiceSpec spec = World::spec("db", 1);
  spec.task.container.mounts = {{model::MountType::bind, "/run/db.sock", "/db.sock"},
                                {model::MountType::bind, "/srv/db", "/data"}};
  old.start(spec);
  CHECK_THAT(plan(fresh).value().notes.at(0), Catch::StartsWith("the bind mount /srv/db has no"));
}

TEST_CASE_METHOD(TwoClusters, "a restore onto fewer nodes leaves out a global service's surplus") {
  model::ServiceSpec spec = World::spec("each", 1);
  spec.mode = model::Global();
  spec.task.container.mounts = {{model::MountType::volume, "own", "/own"}};
  old.start(spec);
  wish.volumes = {{"own", old.node(0), "node1", {"each"}}, {"own", old.node(1), "node2", {"each"}}};
  store::Draft draft(fresh);
  model::Node node = *fresh.node({{9, 2}});
  node.description.hostname = "node2";
  draft.put(node);
  wish.substitutes["node1"] = "node2";
  const planner::RestorePlan made = plan(draft).value();
  CHECK(made.stacks.size() == 1);
  CHECK(made.volumes.size() == 1);
  REQUIRE(made.left_out.size() == 1);
  CHECK_THAT(made.left_out[0], Catch::StartsWith("volume own of node1: node2 takes another"));
}

TEST_CASE_METHOD(TwoClusters, "a leftover volume gives way to the one that a replica uses") {
  run("db", {"data"});
  wish.volumes.push_back({"data", old.node(0), "node1", {"db"}, /*is_leftover=*/true});
  wish.substitutes = {{"node1", "new1"}, {"node2", "new1"}};
  const planner::RestorePlan made = plan(fresh).value();
  CHECK(made.stacks.size() == 1);
  CHECK(made.volumes.contains(0));
  CHECK_THAT(made.left_out.at(0), Catch::StartsWith("volume data of node1: new1 takes another"));
}

TEST_CASE_METHOD(TwoClusters, "a restore never puts two volumes of one name on one node") {
  wish.volumes = {{"data", old.node(0), "node1"}, {"data", old.node(1), "node2"}};
  CHECK(plan(fresh).value().volumes.size() == 2);
  wish.substitutes = {{"node1", "new1"}, {"node2", "new1"}};
  CHECK_THAT(message_of(plan(fresh)), Catch::Contains("new1 can't take both"));
  wish.substitutes["node2"] = "new7";
  CHECK(message_of(plan(fresh)) == "--substitute: new7 isn't a node that is ready");
}

TEST_CASE_METHOD(TwoClusters,
                 "a restored volume leaves a node that is down only if the user says so") {
  run("db", {"data", "wal"});
  wish.volume = "data";
  CHECK(plan(old.store()).value().volumes.size() == 1);
  old.lose(1);
  old.edit(old.node(1), [&](model::Node& node) { node.status.down_since = old.now(); });
  CHECK_THAT(message_of(plan(old.store())), Catch::EndsWith("add --substitute node2=NODE"));
  wish.substitutes["node2"] = "node1";
  const planner::RestorePlan made = plan(old.store()).value();
  CHECK(made.volumes.size() == 2);
  wish.volumes.pop_back();
  CHECK_THAT(message_of(plan(old.store())), Catch::Contains("wal, which has no backup"));
  for (const model::VolumeClaim& claim : made.claims)
    REQUIRE(old.ask(requests::claim_volume, claim));
  old.pass(std::chrono::minutes(1));
  CHECK(old.spread(old.store().service_by_name("db")->id)[0] == 1);
}

TEST_CASE_METHOD(TwoClusters,
                 "users come back in a new cluster, but not in the one that removed them") {
  REQUIRE(old.ask(requests::add_user, requests::NewUser{{"ann"}, "root", "key"}));
  CHECK(plan(fresh).value().users.size() == 1);
  store::Draft later(old.store());
  REQUIRE(requests::remove_user(later, "ann"));
  CHECK(plan(later).value().users.empty());
}

TEST_CASE_METHOD(TwoClusters, "a restored image leaves its name to a newer build") {
  const std::string name = "docker.io/library/httpd:2.4.34";
  run("web", {});
  REQUIRE(old.ask(requests::add_stored_image, model::StoredImage{name, "sha256:old"}));
  store::Draft draft(fresh);
  REQUIRE(requests::add_stored_image(draft, {name, "sha256:new"}));
  REQUIRE(requests::add_stored_image(draft, plan(draft).value().images.at(0)));
  CHECK(draft.cluster()->images.size() == 2);
  CHECK_FALSE(draft.cluster()->images.at(0).replaced);
}

}  // namespace skep::test
