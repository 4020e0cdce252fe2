// Tests which node gets a data path address that several nodes want.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/planner/data_paths.hpp"
#include "core/rules/networks.hpp"
#include "tests/unit/planner/world.hpp"

using namespace skep;

namespace {

// Node 0 is the manager. Node N connects from 10.0.0.N unless a test says otherwise.
struct Claimants {
  void connect(size_t node, const std::string& claim, std::string from = "") {
    if (from.empty()) from = "10.0.0." + std::to_string(node);
    model::NodeDescription description;
    description.data_path = model::Ipv4::parse(claim).value_or(model::Ipv4());
    const Status ready = world.ask([&](store::Draft& draft) {
      return requests::node_ready(draft, world.node(node), description, from);
    });
    REQUIRE(ready);
  }
  std::string tunnel_of(size_t node) const {
    return model::tunnel_address(*world.store().node(world.node(node))).str();
  }

  test::World world{3};
};

}  // namespace

TEST_CASE_METHOD(Claimants, "a worker's tunnels end at its claim, or else where it connects from") {
  connect(1, "192.0.2.1");
  CHECK(tunnel_of(1) == "192.0.2.1");
  connect(1, GENERATE(as<std::string>{}, "", "127.0.0.1", "224.0.0.1", "240.0.0.2"));
  CHECK(tunnel_of(1) == "10.0.0.1");
}

TEST_CASE_METHOD(Claimants,
                 "a worker can't claim the address of another node, even one that is down") {
  const size_t victim = GENERATE(size_t{1}, size_t{2});
  const size_t thief = 3 - victim;
  connect(victim, "192.0.2.1", "10.0.0.7");
  if (GENERATE(false, true)) world.lose(victim);
  connect(thief, GENERATE(as<std::string>{}, "192.0.2.1", "10.0.0.7"), "10.0.0.8");
  world.forget_and_replan();
  CHECK(tunnel_of(victim) == "192.0.2.1");
  CHECK(tunnel_of(thief) == "10.0.0.8");
}

TEST_CASE_METHOD(Claimants, "a claim ends when another node connects from that address") {
  connect(1, "10.0.0.9");
  connect(2, "", "10.0.0.9");
  CHECK(tunnel_of(1) == "10.0.0.1");
  CHECK(tunnel_of(2) == "10.0.0.9");
}

TEST_CASE_METHOD(Claimants, "a refused claim is granted when its holder moves or leaves") {
  connect(1, "192.0.2.1");
  connect(2, "192.0.2.1");
  REQUIRE(tunnel_of(2) == "10.0.0.2");
  if (GENERATE(false, true)) {
    connect(1, "192.0.2.5");
  } else {
    world.ask(requests::node_left, world.node(1));
  }
  CHECK(tunnel_of(2) == "192.0.2.1");
  CHECK(tunnel_of(1) != "192.0.2.1");
}

TEST_CASE_METHOD(Claimants, "an address that a node claims or connects from is not free") {
  connect(1, "192.0.2.1");
  const auto is_free = [&](const char* address) {
    return planner::data_path_is_free(world.store(), model::Ipv4::parse(address).value())
        .has_value();
  };
  CHECK_FALSE(is_free("192.0.2.1"));
  CHECK_FALSE(is_free("10.0.0.1"));
  CHECK(is_free("192.0.2.99"));
}
