// Tests the wire encoding of writes, and the rules for becoming and remaining a manager.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/writes/writes.hpp"

#include <catch2/catch.hpp>
#include <set>

#include "core/store/store.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "tests/unit/failure_of.hpp"

using namespace skep;
using namespace skep::manager;
using model::NodeId;
using model::NodeRole;
using raft::RaftId;

namespace {

// A cluster of managers 1, 2, 3 and a worker 4, and what its leader knows.
class Group {
 public:
  Group() {
    model::Cluster cluster;
    cluster.id = model::ClusterId{{1, 1}};
    cluster.last_raft_id = 3;
    put(cluster);
    for (uint64_t number = 1; number <= 4; ++number) {
      model::Node node;
      node.id = NodeId{{0, number}};
      if (number < 4) {
        node.role = node.spec.role = NodeRole::manager;
        node.manager = model::ManagerStatus{number, "10.0.0." + std::to_string(number) + ":2377",
                                            model::Reachability::reachable};
        facts.configuration.voters.push_back(RaftId{number});
        answering.insert(number);
      }
      put(node);
    }
    facts.reachable = [this](RaftId member) { return answering.contains(member.value); };
  }

  template <class T>
  void put(T row) {
    store::Draft draft(store);
    draft.put(std::move(row));
    commit(draft);
  }
  void commit(const store::Draft& draft) {
    store::Transaction transaction;
    transaction.changes = draft.changes();
    store.apply(++index, transaction);
  }

  Result<std::string> ask(const Write& write) {
    store::Draft draft(store);
    Result<std::string> made = perform(write, draft, facts, ids, {1});
    if (made) commit(draft);
    return made;
  }
  Result<std::string> set_role(uint64_t number, NodeRole role) {
    const auto row = node(number);
    model::NodeSpec spec = row->spec;
    spec.role = role;
    return ask(UpdateNode{row->id, row->meta.version, spec});
  }
  store::Row<model::Node> node(uint64_t number) { return store.node(NodeId{{0, number}}); }

  store::Store store;
  GroupFacts facts;
  std::set<uint64_t> answering;
  base::RandomIds ids;
  uint64_t index = 0;
};

std::string wire(const Write& write) {
  rpc::ForwardRequest request;
  encode(write, &request);
  return request.SerializeAsString();
}

requests::TrustChange sample_trust() {
  requests::TrustChange trust;
  trust.worker_token = "worker";
  trust.rotation = model::RootRotation{"root", "key", "cross", {"subject", "public"}, "w", "m"};
  trust.cross_signed_by = "old root";
  trust.unlock_key = "SWMKEY-1-k";
  return trust;
}

std::vector<Write> one_of_each_write() {
  const model::ServiceSpec service{.name = "web", .mode = model::Replicated{7}};
  model::ClusterSpec cluster;
  cluster.task_history_limit = 3;
  const requests::TrustChange trust = sample_trust();
  cluster.auto_lock_managers = true;
  model::NodeSpec node;
  node.role = NodeRole::manager;
  node.availability = model::NodeAvailability::drain;
  const NodeId id{{5, 6}};
  const model::ServiceId service_id{{7, 8}};
  const model::FileSpec config{"nginx.conf", {{"a", "b"}}, std::string("\0worker", 7), ""};
  const model::ConfigId config_id{{9, 10}};
  return {
      UpdateCluster{model::ClusterId{{1, 2}}, 40, cluster, trust},
      UpdateNode{id, 41, node},
      RemoveNode{id, true},
      CreateService{service},
      UpdateService{service_id, 42, service, 2},
      RemoveService{service_id},
      AdmitNode{id, NodeRole::manager, model::NodeAvailability::pause, {99}, {"subject", "key"}},
      JoinGroup{id, "10.0.0.9:2377", RaftId{3}, model::FeatureLevel{5}},
      LeaveGroup{id},
      AddUser{{{"alice", model::Role::admin, "digest", {7}}, "root", "key"}},
      RemoveUser{"alice"},
      ChangeScope{{"alice", {{"shop"}, {"port:80"}}, true}},
      AddImage{{.name = "app:1", .digest = "sha256:a", .size = 5}},
      RemoveImage{"app:1", true},
      model::VolumeChange{model::VolumeChange::Kind::snapshot, {{1, 2}}, 3, {"data", "rbd"}, "s1"},
      LeaseVolumes{{.volumes = {"data"}, .purpose = "a move", .stops_users = true}},
      EndVolumeLease{{{1, 2}}},
      ClaimVolume{{.service = "db", .slot = 1, .volume = "data", .place = {.hostname = "node2"}}},
      model::StackChange{"app",
                         1,
                         "alice",
                         2,
                         true,
                         {{.name = "net"}},
                         {config},
                         {config},
                         {service},
                         {"old"},
                         {"note"},
                         "stop",
                         "words",
                         std::chrono::seconds(9),
                         true,
                         "4f2a91c0"},
      model::FeatureRequest{"feature", "data"},
      model::VolumeNews{model::VolumeNews::Kind::made, {.name = "data", .node = id}},
      model::OperationChange{model::OperationChange::Kind::finish, {.failure = "no room"}},
      PromoteCanary{service_id},
      RebalanceService{service_id},
      RunJob{service_id, true},
      RollbackService{service_id, 44},
      CreateNetwork{{.name = "backend", .subnet = {{0x0a010000}, 16}}, true},
      RemoveNetwork{{{11, 12}}},
      CreateFile<model::Config>{config},
      UpdateFile<model::Config>{config_id, 43, config},
      RemoveFile<model::Config>{config_id},
      CreateFile<model::Secret>{config},
      UpdateFile<model::Secret>{{{13, 14}}, 45, config},
      RemoveFile<model::Secret>{{{13, 14}}}};
}

}  // namespace

TEST_CASE("every write round-trips through the wire format") {
  const std::vector<Write> writes = one_of_each_write();
  REQUIRE(writes.size() == std::variant_size_v<Write>);
  for (size_t i = 0; i < writes.size(); ++i) {
    CHECK(writes[i].index() == i);
    rpc::ForwardRequest request;
    REQUIRE(request.ParseFromString(wire(writes[i])));
    const Result<Write> read = decode(request);
    REQUIRE(read);
    CHECK(read->index() == i);
    CHECK(wire(*read) == wire(writes[i]));
  }
  rpc::ForwardRequest request;
  encode(writes[0], &request);
  const Result<Write> read = decode(request);
  REQUIRE(read);
  const UpdateCluster& update = std::get<UpdateCluster>(*read);
  CHECK(update.trust.worker_token == "worker");
  CHECK_FALSE(update.trust.manager_token);
  CHECK(update.trust.rotation == sample_trust().rotation);
  CHECK(update.trust.cross_signed_by == "old root");
  CHECK(update.trust.unlock_key == "SWMKEY-1-k");
  CHECK(update.spec == std::get<UpdateCluster>(writes[0]).spec);
}

TEST_CASE("an unknown write is refused, not mistaken for another") {
  CHECK(failure_of(decode(rpc::ForwardRequest())).kind == ErrorKind::unimplemented);
}

TEST_CASE_METHOD(Group, "a promoted node gets the same raft id however often it asks") {
  const NodeId four = node(4)->id;
  CHECK(failure_of(ask(JoinGroup{four, "10.0.0.4:2377", {}})).kind == ErrorKind::denied);
  REQUIRE(set_role(4, NodeRole::manager));
  CHECK(node(4)->role == NodeRole::manager);
  CHECK(ask(JoinGroup{four, "10.0.0.4:2377", {}}) == "4");
  CHECK(ask(JoinGroup{four, "10.0.0.4:2377", RaftId{4}}) == "4");
  CHECK(node(4)->manager->raft_id == 4);
  CHECK(node(4)->manager->address == "10.0.0.4:2377");
  // The node lost its log before it was added. The old id may have promised something, so it is
  // retired.
  CHECK(ask(JoinGroup{four, "10.0.0.4:2377", {}}) == "5");
  CHECK(store.cluster()->last_raft_id == 5);
}

TEST_CASE_METHOD(Group, "a node with a program too old for the cluster can't become a manager") {
  model::Cluster cluster = *store.cluster();
  cluster.feature_level = model::kNewestFeatureLevel;
  put(cluster);
  model::Node four = *node(4);
  four.description.hostname = "old";
  put(four);
  const Error error = failure_of(set_role(4, NodeRole::manager));
  CHECK(error.message.starts_with("node old can't be a manager of this cluster: "));
  four.description.feature_level = cluster.feature_level;
  put(four);
  REQUIRE(set_role(4, NodeRole::manager));
  // The node was downgraded before asking. The running program's level counts.
  CHECK_FALSE(ask(JoinGroup{four.id, "10.0.0.4:2377", {}}));
  CHECK(ask(JoinGroup{four.id, "10.0.0.4:2377", {}, cluster.feature_level}) == "4");
}

// Regression: an old leader accepted a task change from an upgraded manager. Only the sender can
// check that.
TEST_CASE_METHOD(Group,
                 "a write that an old manager can't read is detected before it is forwarded") {
  model::ServiceSpec spec;
  spec.name = "web";
  spec.task.container.image = "httpd:2.4.34";
  const auto made = ask(CreateService{spec});
  REQUIRE(made);
  const model::ServiceId id = *model::ServiceId::parse(*made);
  ++std::get<model::Replicated>(spec.mode).replicas;
  CHECK(readable_by_all(UpdateService{id, 0, spec}, store));
  spec.labels["next-level"] = "yes";
  CHECK_FALSE(readable_by_all(UpdateService{id, 0, spec}, store));
  CHECK_FALSE(readable_by_all(CreateService{spec}, store));
  model::Cluster cluster = *store.cluster();
  cluster.feature_level = model::kNewestFeatureLevel;
  put(cluster);
  CHECK(readable_by_all(UpdateService{id, 0, spec}, store));
}

// Guard: the voter check in JoinGroup.
TEST_CASE_METHOD(Group, "a voter that lost its log can't continue under its old id (trap 12)") {
  const Error error = failure_of(ask(JoinGroup{node(2)->id, "10.0.0.2:2377", {}}));
  CHECK(error.kind == ErrorKind::precondition);
  CHECK_THAT(error.message, Catch::Contains("Demote"));
}

TEST_CASE_METHOD(Group, "a removed node that asks to be a manager learns that it was removed") {
  const Error error = failure_of(ask(JoinGroup{NodeId{{9, 9}}, "10.0.0.9:2377", {}}));
  CHECK(error.kind == ErrorKind::unauthenticated);
}

// Guard: may_lose.
TEST_CASE_METHOD(
    Group,
    "a demotion is refused if the remaining reachable managers would lack a quorum (trap 33)") {
  answering = {1, 2};
  const Error refused = failure_of(set_role(2, NodeRole::worker));
  CHECK(refused.kind == ErrorKind::precondition);
  CHECK_THAT(refused.message, Catch::Contains("quorum"));
  // The unreachable manager may be demoted, since all remaining ones are reachable.
  REQUIRE(set_role(3, NodeRole::worker));
  CHECK(node(3)->spec.role == NodeRole::worker);
  CHECK(node(3)->role == NodeRole::manager);  // until it has left the group
  const Error error = failure_of(ask(LeaveGroup{node(2)->id}));
  CHECK_THAT(error.message, Catch::Contains("quorum"));
}

// Guard: may_be_worker in the planner.
TEST_CASE("the last manager is not demoted while the others' demotions are pending (trap 33)") {
  Group group;
  group.facts.configuration.voters = {RaftId{1}};
  for (const uint64_t number : {2, 3}) {
    model::Node node = *group.node(number);
    node.spec.role = NodeRole::worker;
    group.put(node);
  }
  for (const auto& refused :
       {group.set_role(1, NodeRole::worker), group.ask(LeaveGroup{group.node(1)->id})}) {
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message ==
          "attempting to demote the last manager of the swarm; promote another node first");
  }
}

TEST_CASE_METHOD(Group, "a manager is removed only after it was demoted") {
  const Error error = failure_of(ask(RemoveNode{node(2)->id, true}));
  CHECK_THAT(error.message, Catch::Contains("must be demoted"));
}

TEST_CASE_METHOD(Group, "a config is created once, keeps its data, and is removed") {
  model::FileSpec spec;
  spec.name = "nginx.conf";
  spec.data = "worker_processes 1;";
  const Result<std::string> made = ask(CreateFile<model::Config>{spec});
  REQUIRE(made);
  const auto id = model::ConfigId::parse(*made);
  REQUIRE(id);
  CHECK(store.config(*id)->spec == spec);
  CHECK(ask(CreateFile<model::Config>{spec}).error().kind == ErrorKind::conflict);
  const uint64_t version = store.config(*id)->meta.version;
  model::FileSpec other = spec;
  other.data = "worker_processes 2;";
  CHECK(ask(UpdateFile<model::Config>{*id, version, other}).error().kind == ErrorKind::invalid);
  other = spec;
  other.labels = {{"a", "b"}};
  CHECK(ask(UpdateFile<model::Config>{*id, version, other}));
  CHECK(store.config(*id)->spec == other);
  CHECK(ask(RemoveFile<model::Config>{*id}));
  CHECK_FALSE(store.config(*id));
  CHECK(ask(RemoveFile<model::Config>{*id}).error().kind == ErrorKind::not_found);
}
