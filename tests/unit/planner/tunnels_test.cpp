// Where tasks go when nodes say that their tunnels reach nobody. Node 0 is the manager.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

using model::TunnelState;
using NodeIndices = std::set<size_t>;

struct TunnelWorld : World {
  TunnelWorld(size_t size, const NodeIndices& cut_off) : World(size) {
    for (size_t at = 0; at < size; ++at)
      say(at, cut_off.contains(at) ? TunnelState::cut_off : TunnelState::probed);
    edit(node(0), [](model::Node& row) { row.manager.emplace(); });
    REQUIRE(add_network("app"));
  }

  void say(size_t at, TunnelState state) {
    edit(node(at), [state](model::Node& row) {
      row.description.plugins = {{"Balancer", "lb-ebpf"}, {"Network", "overlay"}};
      row.description.clear_tunnel = state;
    });
  }
  // The nodes that get a task of a new service with two replicas for each.
  NodeIndices used_by(model::ServiceSpec wanted) {
    wanted.mode = model::Replicated{2 * nodes()};
    NodeIndices used;
    for (const auto& [at, count] : spread(add_service(wanted).value())) used.insert(at);
    return used;
  }
  NodeIndices used_by_overlay() { return used_by(attached("on-app", 1, {"app"})); }
};

TEST_CASE("a node that is cut off gets only tasks that need no tunnel") {
  TunnelWorld world(3, {2});
  CHECK(world.used_by_overlay() == NodeIndices{0, 1});
  model::ServiceSpec published = TunnelWorld::attached("published", 1, {});
  published.endpoint->ports = {{.target = 80, .published = 8080}};
  CHECK(world.used_by(published) == NodeIndices{0, 1});
  CHECK(world.used_by(World::spec("plain", 1)) == NodeIndices{0, 1, 2});
}

TEST_CASE("a task for a node that is cut off says why it waits, and starts when that is over") {
  TunnelWorld world(3, {2});
  model::ServiceSpec pinned = TunnelWorld::attached("pinned", 1, {"app"});
  pinned.task.placement.emplace().constraints = {"node.id==" + world.node(2).str()};
  const model::ServiceId service = world.add_service(pinned).value();
  CHECK_THAT(world.tasks(service).at(0)->status.error(),
             Catch::Contains("no working tunnel to other nodes on 1 node"));
  world.say(2, TunnelState::probed);
  CHECK(world.tasks(service).at(0)->node == world.node(2));
  world.say(2, TunnelState::cut_off);
  CHECK(world.tasks(service).at(0)->wanted());
}

TEST_CASE("nobody is blamed when half of the nodes are cut off") {
  CHECK(TunnelWorld(3, {0, 1, 2}).used_by_overlay() == NodeIndices{0, 1, 2});
  CHECK(TunnelWorld(4, {2, 3}).used_by_overlay() == NodeIndices{0, 1, 2, 3});
}

TEST_CASE("of a manager and a worker only the worker is blamed, whatever it says") {
  CHECK(TunnelWorld(2, {0, 1}).used_by_overlay() == NodeIndices{0});
  CHECK(TunnelWorld(2, {0}).used_by_overlay() == NodeIndices{0, 1});
}

TEST_CASE("a node isn't blamed because all others are rebooting") {
  TunnelWorld world(3, {0});
  for (const size_t at : NodeIndices{1, 2}) {
    world.edit(world.node(at), [&world](model::Node& row) {
      row.status.away_until = world.now() + std::chrono::seconds(30);
    });
  }
  CHECK(world.used_by_overlay().contains(0));
}

}  // namespace
}  // namespace skep::test
