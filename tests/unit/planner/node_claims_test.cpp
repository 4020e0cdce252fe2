// Tests that what a worker says of itself takes nothing from other nodes and their services.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/store/tags.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

// The manager node1 and the worker node2, both at 10.77.0.1.
struct LyingWorld : World {
  LyingWorld() : World(2) {}

  model::NodeId join_as(const std::string& hostname, const std::string& address = "10.77.0.9") {
    const model::NodeId id{ids().next()};
    pass(std::chrono::seconds(1));
    REQUIRE(ask([&](store::Draft& draft) {
      requests::admit_node(draft, id, model::NodeRole::worker, model::NodeAvailability::active,
                           now());
      return Status();
    }));
    REQUIRE(ask([&](store::Draft& draft) {
      return requests::node_ready(draft, id, {.hostname = hostname}, address);
    }));
    return id;
  }
  model::NodeDescription claim(model::NodeId id, const model::NodeDescription& description) {
    REQUIRE(ask(requests::node_describes, id, description));
    return store().node(id)->description;
  }
  Status label(model::NodeId id, const std::string& hostname) {
    return ask([&](store::Draft& draft) {
      return requests::update_node(draft, id, draft.node(id)->meta.version,
                                   {.labels = {{"skep.hostname", hostname}}});
    });
  }
  std::string name_of(model::NodeId id) const { return store().node(id)->description.hostname; }
};

TEST_CASE_METHOD(LyingWorld, "a node gets no other node's name or id, at its join or later") {
  for (const std::string& name : {std::string("NODE1"), node(0).str().substr(0, 8)}) {
    const model::NodeId joined = join_as(name);
    CHECK(name_of(joined) == name + store::hostname_suffix(joined));
    CHECK(store().node(joined)->status.message.find(node(0).str()) != std::string::npos);
    CHECK(claim(node(1), {""}).hostname == "node2");
    CHECK(claim(node(1), {name}).hostname == "node2");
    CHECK(outcome(label(joined, name)).starts_with("409"));
  }
  CHECK(claim(node(1), {"db" + store::hostname_suffix(node(1))}).hostname == "node2");
  CHECK(claim(node(1), {"free"}).hostname == "free");
  CHECK(store().node(node(1))->status.message.empty());
}

TEST_CASE_METHOD(LyingWorld, "only an administrator renames a worker into or out of a constraint") {
  model::ServiceSpec pinned = spec("pinned", 0);
  pinned.task.placement.emplace().constraints.emplace_back(
      GENERATE("node.hostname==DB", "node.hostname!=node2"));
  create(pinned);
  CHECK(claim(node(1), {"db"}).hostname == "node2");
  REQUIRE(label(node(1), "db"));
  CHECK(claim(node(1), {"other"}).hostname == "db");
}

TEST_CASE_METHOD(LyingWorld, "a removed node's name goes to the machine that replaces it") {
  const bool joins_later = GENERATE(true, false);
  const bool same_address = GENERATE(true, false);
  const bool constrained = GENERATE(true, false);
  model::ServiceSpec pinned = spec("pinned", 0);
  pinned.task.placement.emplace().constraints.emplace_back("node.hostname==node2");
  if (constrained) create(pinned);
  if (joins_later) lose(1);
  const model::NodeId joined = join_as("node2", same_address ? "10.77.0.1" : "10.77.0.9");
  pass(std::chrono::seconds(1));
  lose(1);
  CHECK(name_of(joined) != "node2");
  REQUIRE(ask(requests::remove_node, node(1), /*force=*/false, now()));
  CHECK((name_of(joined) == "node2") == (joins_later || same_address || !constrained));
  CHECK(store().node(joined)->status.message.find(node(1).str()) == std::string::npos);
}

TEST_CASE_METHOD(LyingWorld, "a task that waits for a replaced node says how to remove that node") {
  REQUIRE(set_availability(0, model::NodeAvailability::pause));
  model::ServiceSpec wanted = spec("db", 1);
  wanted.task.container.mounts = {{model::MountType::volume, "data", "/data"}};
  const model::ServiceId db = start(wanted);
  lose(1);
  pass(std::chrono::minutes(10));
  const auto names_command = [&](const auto& task) {
    return task->status.error().find("skep node rm " + node(1).str()) != std::string::npos;
  };
  CHECK(std::ranges::none_of(tasks(db), names_command));
  join_as("node2");
  CHECK(std::ranges::any_of(tasks(db), names_command));
}

TEST_CASE_METHOD(LyingWorld, "a machine that has left gets its name back only at its old address") {
  ask(requests::node_left, node(1));
  CHECK(name_of(join_as("node2")) != "node2");
  CHECK(name_of(join_as("node2", "10.77.0.1")) == "node2");
}

TEST_CASE_METHOD(LyingWorld, "a node can't pose as another at the storage") {
  const auto gets = [&](model::NodeId id, const std::string& name) {
    return !claim(id, {.cluster_drivers = {{.name = "rbd", .storage_node = name}}})
                .cluster_drivers.empty();
  };
  const model::NodeId liar = join_as("liar");
  CHECK(gets(node(1), "192.168.5.2"));
  CHECK_FALSE(gets(liar, "192.168.5.2"));
  CHECK_FALSE(gets(liar, "10.77.0.1"));
  CHECK_FALSE(gets(liar, node(0).str()));
  CHECK(gets(liar, "10.77.0.9"));
  lose(1);
  CHECK_FALSE(gets(liar, "192.168.5.2"));

  // Regression: two nodes behind one NAT both got its address, so one's fence blocked the other.
  const model::NodeId first = join_as("first", "10.77.0.20");
  const model::NodeId second = join_as("second", "10.77.0.20");
  CHECK(gets(first, "10.77.0.20"));
  CHECK_FALSE(gets(second, "10.77.0.20"));
  CHECK(gets(first, "10.77.0.20"));

  // Regression: the second node, or a new one, took the name while the first was down.
  pass(std::chrono::seconds(1));
  ask([&](store::Draft& draft) { requests::node_silent(draft, first, now()); });
  CHECK_FALSE(gets(second, "10.77.0.20"));
  CHECK_FALSE(gets(join_as("third", "10.77.0.20"), "10.77.0.20"));
  SECTION("the name is free once its node has left") {
    ask(requests::node_left, first);
  }
  SECTION("or was removed, as after a reinstallation") {
    REQUIRE(ask(requests::remove_node, first, /*force=*/false, now()));
  }
  CHECK(gets(second, "10.77.0.20"));
}

TEST_CASE_METHOD(LyingWorld, "a worker's routes are avoided, but prevent no network") {
  claim(node(1), {.routes = {cidr("10.0.0.0/9")}});
  CHECK(store().network(add_network("a").value())->subnet == cidr("10.128.0.0/24"));
  claim(node(1), {.routes = {cidr("10.0.0.0/9"), cidr("10.128.0.0/9")}});
  CHECK(outcome(add_network("b")) == "ok");
  CHECK(outcome(add_network("c", "10.5.0.0/24")) == "ok");
}

TEST_CASE_METHOD(LyingWorld,
                 "failed tasks that never release their addresses don't fill a subnet") {
  REQUIRE(set_availability(0, model::NodeAvailability::drain));
  REQUIRE(add_network("small", "10.9.0.0/28"));
  const model::ServiceId web = create(attached("web", 1, {"small"}));
  for (int failure = 0; failure < 20; ++failure) {
    const auto all = tasks(web);
    const auto next =
        std::ranges::find_if(all, [](const auto& task) { return task->node && !task->ended(); });
    REQUIRE(next != all.end());
    report_reserving(**next, model::TaskState::failed);
    pass(std::chrono::minutes(10));
  }
}

TEST_CASE_METHOD(LyingWorld, "a worker's containers leave half of an overlay to others") {
  const model::NetworkId open = add_network({.name = "open", .attachable = true}).value();
  std::vector<model::OverlayEndpoint> overlay_endpoints;
  for (int number = 0; number < 256; ++number)
    overlay_endpoints.push_back({std::to_string(number), open, {"c"}});
  REQUIRE(ask(requests::set_overlay_endpoints, node(1), overlay_endpoints, ids()));
  const auto has_address = [](const model::OverlayEndpoint& endpoint) {
    return static_cast<bool>(endpoint.address);
  };
  CHECK(std::ranges::count_if(store().node(node(1))->overlay_endpoints, has_address) == 127);
}

TEST_CASE_METHOD(LyingWorld, "no long name is stored, because other rows would copy it") {
  const std::string name(249, 'x');
  const model::NodeId joined = join_as(name);
  CHECK(name_of(joined) == joined.str());
  const model::NodeDescription claimed{
      .hostname = name,
      .platform = {name, name},
      .resources = {.generic = {{"gpu", 1, name}}},
      .cluster_drivers = {{.name = "rbd", .storage_node = std::string(257, 'x')}}};
  CHECK(claim(node(1), claimed) == model::NodeDescription{"node2"});
}

TEST_CASE_METHOD(LyingWorld, "a worker can't make the managers index thousands of names") {
  model::NodeDescription claimed{"node2"};
  for (int number = 0; number < 1000; ++number) {
    const std::string name = "n" + std::to_string(number);
    claimed.standalone_volumes.push_back(name);
    claimed.cluster_drivers.push_back({.name = name, .storage_node = name});
  }
  const model::NodeDescription stored = claim(node(1), claimed);
  CHECK(stored.standalone_volumes.size() == 64);
  CHECK(stored.cluster_drivers.size() == 64);
  CHECK_THAT(store().node(node(1))->status.message, Catch::Contains("only the first 64"));
}

}  // namespace
}  // namespace skep::test
