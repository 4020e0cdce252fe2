// Tests that a manager's certificate gives a manager's rights only while the node's row agrees.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/codec/common.hpp"
#include "core/raft/codec/message_codec.hpp"
#include "tests/unit/manager/manager_fixture.hpp"

namespace skep::manager {

namespace {

rpc::ForwardRequest numbered_write(uint64_t number, const Write& write) {
  rpc::ForwardRequest request;
  request.set_request_id(codec::encode_id(model::RequestId{{3, number}}));
  encode(write, &request);
  return request;
}

}  // namespace

TEST_CASE_METHOD(ManagerFixture,
                 "a demoted manager's certificate no longer gives a manager's rights") {
  const Client client = add_node(2, Role::manager);
  rpc::GetConfigRequest read;
  read.set_config(codec::encode_id(model::ConfigId{{4, 1}}));
  CHECK(failed_with(ErrorKind::not_found, call(client, Method::get_config, read)));

  put_node(2, Role::worker);
  const auto write = numbered_write(1, CreateFile<model::Config>{{.name = "a", .data = "b"}});
  CHECK(failed_with(ErrorKind::denied, call(client, Method::get_config, read)));
  CHECK(
      failed_with(ErrorKind::denied, call(client, Method::open_tunnel, rpc::OpenTunnelRequest())));
  CHECK(failed_with(ErrorKind::denied, call(client, Method::forward, write)));
  CHECK(failed_with(ErrorKind::denied, call(client, Method::write, write)));
  CHECK(failed_with(ErrorKind::denied, call(client, Method::join_raft, rpc::JoinRaftRequest())));
  CHECK(call(client, Method::managers, rpc::ManagersRequest()));

  put_node(2, Role::manager);
  CHECK(call(client, Method::write, write));
}

TEST_CASE_METHOD(ManagerFixture, "a manager can't send raft messages in another manager's name") {
  const Client client = add_node(2, Role::manager);
  rpc::RaftRequest request;
  request.add_messages(raft::encode(
      raft::Message{cluster, {1}, {101}, {1}, {1}, {9}, raft::AppendRequest{{}, {}, {}, {}, 1}}));
  CHECK(failed_with(ErrorKind::denied, call(client, Method::raft, request)));
}

TEST_CASE_METHOD(ManagerFixture,
                 "a manager without a leader follows no stranger that lacks the root key") {
  restart_as_empty_follower();
  rpc::RaftRequest request;
  request.add_messages(raft::encode(
      raft::Message{cluster, {7}, {101}, {2}, {1}, {9}, raft::AppendRequest{{}, {}, {}, {}, 1}}));
  CHECK(failed_with(ErrorKind::denied,
                    call(connect(issued(2, Role::manager)), Method::raft, request)));
  CHECK(call(connect(node(2, Role::manager)), Method::raft, request));
}

TEST_CASE_METHOD(ManagerFixture, "a manager that repeats its own demotion gets the first answer") {
  const Client client = add_node(2, Role::manager);
  const auto leave = numbered_write(1, LeaveGroup{id(2)});
  CHECK(call(client, Method::forward, leave));
  CHECK(call(client, Method::forward, leave));
}

TEST_CASE_METHOD(ManagerFixture, "a retry whose answer is forgotten is not applied again",
                 "[endurance]") {
  const Client client = add_node(2, Role::manager);
  const store::Store& rows = manager->queue().store();
  auto write = numbered_write(1, CreateFile<model::Config>{{.name = "a", .data = "b"}});
  write.set_not_through(rows.applied_index());
  REQUIRE(call(client, Method::forward, write));
  REQUIRE(run(manager->queue().submit([&](store::Draft& draft) {
    rows.each<model::Config>([&](const auto& config) { draft.erase(config->id); });
    return Status{};
  })));
  for (uint64_t round = 0; round < 16; ++round) {
    REQUIRE(run(manager->queue().submit([=](store::Draft& draft) {
      for (uint64_t i = round; i < store::kAnswersMax; i += 16)
        draft.answer(model::RequestId{{4, i}}, std::string());
      return Status{};
    })));
  }
  CHECK(failed_with(ErrorKind::unavailable, call(client, Method::forward, write)));
  CHECK(run(manager->write(CreateFile<model::Config>{{.name = "a", .data = "b"}})));
}

// Regression: such a node's role used to stay "manager", so it could renew a manager's certificate
// forever.
TEST_CASE_METHOD(ManagerFixture,
                 "a node that is demoted before it joins the raft group becomes a worker") {
  put_node(2, Role::manager);
  put_node(3, Role::manager);
  REQUIRE(run(manager->write(UpdateNode{id(2), row(2)->meta.version, {.role = Role::worker}})));
  REQUIRE(run(manager->write(LeaveGroup{id(3)})));
  CHECK(row(2)->role == Role::worker);
  CHECK(row(3)->role == Role::worker);
}

TEST_CASE_METHOD(ManagerFixture,
                 "a manager that hasn't seen a promotion yet lets the caller retry") {
  restart_as_empty_follower();
  const Client client = connect(node(2, Role::manager));
  const auto write = numbered_write(1, LeaveGroup{id(2)});
  CHECK(failed_with(ErrorKind::unavailable, call(client, Method::forward, write)));
}

}  // namespace skep::manager
