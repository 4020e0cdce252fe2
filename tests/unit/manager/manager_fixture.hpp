// A real Manager that leads a new cluster on a loopback port, and clients that call it as any node.
//
// The manager is node 1. Leases last for minutes, so tests need no heartbeats.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/ip/tcp.hpp>

#include "core/identity/token.hpp"
#include "core/requests/requests.hpp"
#include "daemon/manager/manager.hpp"
#include "daemon/transport/node_rpc.pb.h"
#include "tests/unit/temporary_folder.hpp"
#include "tests/unit/transport/world.hpp"

namespace skep::manager {

class ManagerFixture : public transport::World {
 public:
  using Client = std::unique_ptr<transport::RpcClient>;
  using Method = transport::Method;
  using Role = model::NodeRole;

  ManagerFixture() {
    // A bound socket that doesn't listen reserves the port, and the manager can still bind it.
    reserved_.set_option(asio::socket_base::reuse_address(true));
    reserved_.bind({asio::ip::address_v4::loopback(), 0});
    options_.listen_address = "127.0.0.1:" + std::to_string(reserved_.local_endpoint().port());
    options_.advertise_address = options_.own_address = options_.listen_address;
    options_.log_path = folder_.file("raft.db");
    options_.credentials = node(1, Role::manager);
    REQUIRE(Manager::create_group(options_));
    start([this](store::Draft& draft) { return bootstrap_cluster(draft); });
    REQUIRE(run(manager->ready()));
  }
  ~ManagerFixture() {
    manager.reset();
    settle();
  }

  // Replaces the manager with a follower that has no rows yet.
  void restart_as_empty_follower() {
    manager.reset();
    options_.log_path = follower_folder_.file("raft.db");
    REQUIRE(Manager::prepare(options_, raft::RaftId{2}, raft::Generation{1}));
    start(nullptr);
  }

  static model::NodeId id(uint64_t number) { return model::NodeId{{1, number}}; }
  store::Row<model::Node> row(uint64_t number) { return manager->queue().store().node(id(number)); }
  void put_node(uint64_t number, Role role) {
    REQUIRE(run(manager->queue().submit([=](store::Draft& draft) {
      requests::admit_node(draft, id(number), role, model::NodeAvailability::active, {});
      return Status{};
    })));
  }

  Client connect(std::optional<pki::NodeCredentials> credentials) {
    Result<Client> client = run(transport::RpcClient::connect(
        loop.get_executor(), options_.listen_address, client_options(std::move(credentials))));
    REQUIRE(client);
    return std::move(*client);
  }
  // Creates a node's row and connects as that node.
  Client add_node(uint64_t number, Role role = Role::worker) {
    put_node(number, role);
    return connect(node(number, role));
  }
  Result<std::string> call(const Client& client, Method method,
                           const google::protobuf::MessageLite& request) {
    return run(client->call(method, request.SerializeAsString(), std::chrono::seconds(15)));
  }

  static bool failed_with(ErrorKind kind, const Result<std::string>& outcome) {
    return !outcome && outcome.error().kind == kind;
  }
  // Whether repeating `attempt` runs into a rate limit.
  static bool is_rate_limited(const std::function<Result<std::string>()>& attempt) {
    for (int i = 0; i < 300; ++i) {
      if (failed_with(ErrorKind::unavailable, attempt())) return true;
    }
    return false;
  }
  std::string new_token() const {
    return identity::JoinToken{*pki::certificate_digest(root.certificate_pem),
                               *pki::random_secret()}
        .str();
  }

  const std::string worker_token = new_token();
  std::unique_ptr<Manager> manager;

 private:
  void start(Queue::Request founding) {
    manager = Manager::start(loop, options_, Manager::open_log(options_).value(),
                             std::move(founding), [](const Control::ClusterEvent&) {})
                  .value();
  }
  Status bootstrap_cluster(store::Draft& draft) const {
    model::Cluster founded;
    founded.id = cluster;
    founded.spec.heartbeat_period = std::chrono::minutes(1);
    founded.ca_certificate_pem = root.certificate_pem;
    founded.ca_key_pem = root.key_pem;
    founded.worker_token = worker_token;
    founded.manager_token = new_token();
    model::Node first;
    first.id = id(1);
    first.role = first.spec.role = Role::manager;
    first.manager =
        model::ManagerStatus{1, options_.advertise_address, model::Reachability::reachable};
    requests::bootstrap_cluster(draft, founded, first, model::NetworkId{{2, 1}});
    return {};
  }

  testing::TemporaryFolder folder_;
  testing::TemporaryFolder follower_folder_;
  asio::ip::tcp::socket reserved_{loop, asio::ip::tcp::v4()};
  ManagerOptions options_;
};

}  // namespace skep::manager
