// Tests delivery and reachability between managers, over real TLS on loopback.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/consensus/peers.hpp"

#include <filesystem>

#include "daemon/transport/node_rpc.pb.h"
#include "tests/unit/transport/world.hpp"

using namespace skep;
using namespace skep::manager;
using transport::Method;
using transport::World;

namespace {

raft::Message message(uint64_t to, raft::MessageBody body) {
  return {model::ClusterId{{7, 7}}, {1}, {9}, {1}, {to}, {3}, std::move(body)};
}

// The Peers of manager 1, and a server for manager 2 that counts the messages of each method.
struct TwoPeers : World {
  TwoPeers() {
    for (const Method method : {Method::raft, Method::snapshot}) {
      const auto count = [this, method](const transport::Caller&, const std::string& payload) {
        rpc::RaftRequest request;
        REQUIRE(request.ParseFromString(payload));
        ++batches;
        arrived[method] += request.messages_size();
        return std::string();
      };
      server.handle_promptly(method, count);
    }
    REQUIRE(server.set_credentials(node(2, model::NodeRole::manager)));
    REQUIRE(server.listen("127.0.0.1:0"));
  }
  PeerAddress place() const { return {model::NodeId{{1, 2}}, address(server)}; }

  std::map<Method, int> arrived;
  int batches = 0;
  int changes = 0;  // of a member's reachability
  transport::RpcServer server{loop.get_executor(), server_options()};
  Peers peers{loop.get_executor(),
              PeersOptions{node(1, model::NodeRole::manager), "127.0.0.1:1", 5},
              [this] { ++changes; }};
};

}  // namespace

TEST_CASE_METHOD(TwoPeers, "messages arrive, with snapshot chunks on a separate lane") {
  peers.set_addresses({{raft::RaftId{2}, place()}});
  for (int i = 0; i < 20; ++i) peers.send(message(2, raft::TimeoutNow{}));
  raft::SnapshotChunk piece{{{4}, {3}, {}}, 0, std::make_shared<const std::string>("x"), 1, true};
  peers.send(message(2, piece));
  until([&] { return arrived[Method::raft] == 20 && arrived[Method::snapshot] == 1; });
  CHECK(batches < 10);                         // messages are batched
  peers.send(message(3, raft::TimeoutNow{}));  // unknown address: dropped
  CHECK_FALSE(peers.reachable(raft::RaftId{3}));
}

// Regression: a slow peer got every copy, and each of its replies made raft send one more.
TEST_CASE_METHOD(TwoPeers, "a chunk that raft repeats while it is still queued is sent once") {
  peers.set_addresses({{raft::RaftId{2}, place()}});
  raft::SnapshotChunk piece{{{4}, {3}, {}}, 0, std::make_shared<const std::string>("x"), 1, true};
  for (int i = 0; i < 20; ++i) peers.send(message(2, piece));
  until([&] { return batches > 0; });
  CHECK_FALSE(reaches([&] { return batches > 1; }, std::chrono::milliseconds(200)));
}

TEST_CASE_METHOD(TwoPeers, "a snapshot's connection is closed once it is idle") {
  const auto descriptors = [] {
    return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {});
  };
  peers.set_addresses({{raft::RaftId{2}, place()}});
  const auto before = descriptors();
  raft::SnapshotChunk piece{{{4}, {3}, {}}, 0, std::make_shared<const std::string>("x"), 1, true};
  for (const int count : {1, 2}) {
    peers.send(message(2, piece));
    until([&] { return arrived[Method::snapshot] == count; });
    CHECK(descriptors() > before);
    until([&] { return descriptors() <= before; });
  }
}

// Guard: the comparison of nodes in Lane::dial.
TEST_CASE_METHOD(TwoPeers,
                 "a peer is reachable only if the expected node answers at its address (trap 33)") {
  const raft::RaftId member{2};
  peers.set_addresses({{member, {model::NodeId{{1, 8}}, address(server)}}});
  peers.probe(member);
  peers.send(message(2, raft::TimeoutNow{}));
  CHECK_FALSE(reaches([&] { return peers.reachable(member); }, std::chrono::milliseconds(700)));
  CHECK(arrived[Method::raft] == 0);  // only an empty batch asks for its generation

  peers.set_addresses({{member, place()}});
  peers.probe(member);
  until([&] { return peers.reachable(member) && changes == 1; });
}

TEST_CASE_METHOD(TwoPeers,
                 "a member that has moved is called at its new address before its row says so") {
  const raft::RaftId member{2};
  const PeerAddress old{place().node, "127.0.0.1:1"};
  peers.set_addresses({{member, old}});
  peers.probe(member);
  peers.learn(member, place().address);
  peers.set_addresses({{member, old}});  // another manager's row has changed
  peers.probe(member);
  until([&] { return peers.reachable(member); });
  peers.set_addresses({{member, {old.node, "127.0.0.1:2"}}});
  CHECK_FALSE(peers.reachable(member));
}
