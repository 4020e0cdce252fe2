// Nodes' keys and inner addresses, and where the tasks of encrypted networks may run.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/encryption.hpp"

#include <catch2/catch.hpp>

#include "tests/unit/planner/world.hpp"

using namespace skep;

namespace {

// Node 0 is the manager. No node has a key at first.
struct KeyedCluster {
  void report(size_t node, const std::string& key) {
    world.edit(world.node(node), [&](model::Node& one) { one.description.public_key = key; });
  }
  model::Node row(size_t node) const { return *world.store().node(world.node(node)); }
  Status update(std::optional<bool> encrypt, uint64_t generation = 0) {
    model::ClusterSpec spec;
    spec.encrypt_networks = encrypt;
    spec.network_key_generation = generation;
    return world.ask([&](store::Draft& draft) {
      return requests::update_cluster(draft, draft.cluster()->meta.version, spec);
    });
  }

  test::World world{2};
};

}  // namespace

TEST_CASE_METHOD(KeyedCluster, "a node keeps its inner address when it restarts or changes keys") {
  report(1, "a");
  report(0, "b");
  CHECK(row(1).inner_address.str() == "241.0.0.1");
  CHECK(row(0).inner_address.str() == "241.0.0.2");
  world.regain(1);
  world.forget_and_replan();
  CHECK(row(1).public_key == "a");
  CHECK_FALSE(model::can_encrypt(row(1)));
  report(1, "c");
  CHECK(model::can_encrypt(row(1)));
  CHECK(row(1).inner_address.str() == "241.0.0.1");
}

TEST_CASE_METHOD(KeyedCluster, "a malformed key, or another node's, is not accepted") {
  report(0, "a");
  report(1, GENERATE(as<std::string>(), "a", "a b", "\xff", std::string(129, 'b')));
  world.forget_and_replan();
  CHECK(model::can_encrypt(row(0)));
  CHECK(row(1).public_key.empty());
  CHECK_FALSE(row(1).inner_address);
}

TEST_CASE_METHOD(KeyedCluster, "a task of an encrypted network waits for a node with a key") {
  const std::string value = GENERATE(as<std::string>(), "", "true", "false");
  REQUIRE(
      world.add_network({.name = "secret", .options = {{"encrypted", value}}, .attachable = true}));
  const model::ServiceId db = world.create(world.attached("db", 1, {"secret"}));
  CHECK(world.tasks(db)[0]->status.error() ==
        "no suitable node (an encrypted network needs WireGuard on 2 nodes)");
  report(1, "a");
  CHECK(world.tasks(db)[0]->node == world.node(1));
}

TEST_CASE_METHOD(KeyedCluster, "the cluster is encrypted only if all nodes can, and stays so") {
  report(0, "a");
  CHECK_THAT(test::outcome(update(true)), Catch::EndsWith("wireguard, or remove it"));
  CHECK_FALSE(world.store().cluster()->spec.encrypt_networks.has_value());
  report(1, "b");
  REQUIRE(update(true, 3));
  report(1, "");
  REQUIRE(update(std::nullopt));
  CHECK(world.store().cluster()->spec.encrypt_networks.value_or(false));
  CHECK(world.store().cluster()->spec.network_key_generation == 3);
}

TEST_CASE_METHOD(KeyedCluster, "in an encrypted cluster a published port needs a key too") {
  report(0, "a");
  report(1, "b");
  REQUIRE(update(true));
  report(0, "");
  report(1, "");
  model::ServiceSpec spec = world.attached("web", 1, {});
  spec.endpoint->ports = {{.target = 80}};
  const model::ServiceId web = world.create(spec);
  CHECK_FALSE(world.tasks(web)[0]->node);
  CHECK(world.tasks(world.create("plain", 1))[0]->node);
  REQUIRE(update(false));
  CHECK(world.tasks(web)[0]->node);
}

TEST_CASE_METHOD(KeyedCluster, "a service's first port moves its tasks off a node without a key") {
  report(0, "a");
  report(1, "b");
  REQUIRE(update(true));
  report(1, "");
  model::ServiceSpec spec = world.attached("web", 2, {});
  const model::ServiceId web = world.start(spec);
  REQUIRE(world.spread(web)[0] == 1);
  spec.endpoint->ports = {{.target = 80}};
  REQUIRE(world.update(web, spec));
  for (int step = 0; step < 4; ++step) world.agents_obey();
  CHECK(world.spread(web)[0] == 2);
}

TEST_CASE_METHOD(KeyedCluster, "the port of encrypted networks can't be published") {
  model::ServiceSpec spec = world.attached("gossip", 1, {});
  spec.endpoint->ports = {
      {.protocol = model::PortProtocol::udp, .target = 1, .published = model::kEncryptionPort}};
  CHECK_THAT(test::outcome(world.add_service(spec)),
             Catch::EndsWith("its tunnels; publish another port"));
}
