// Networks of drivers other than overlay: their scope, placement, and services' fixed addresses.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <catch2/catch.hpp>

#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

// Two nodes with macvlan, and a network on their own LAN. The nodes have 10.77.0.1, which leaves
// .2 and .3 of its IP range.
struct LanWorld : World {
  LanWorld() : World(2) {
    add_driver(0, "macvlan");
    add_driver(1, "macvlan");
    const auto lan = add_network({.name = "lan",
                                  .driver = "macvlan",
                                  .options = {{"mtu", "1400"}, {"encrypted", ""}},
                                  .subnet = cidr("10.77.0.0/24"),
                                  .ip_range = cidr("10.77.0.0/30"),
                                  .gateway = cidr("10.77.0.254/24").address});
    REQUIRE(outcome(lan) == "ok");
  }

  void add_driver(size_t index, const std::string& name,
                  const char* type = model::kNetworkPluginType) {
    edit(node(index), [&](model::Node& row) { row.description.plugins.push_back({type, name}); });
  }

  static model::ServiceSpec fixed_at(const std::string& name, const std::string& address) {
    model::ServiceSpec made = attached(name, 1, {"lan"});
    made.task.networks[0].options[model::kAddressOption] = address;
    return made;
  }

  // The address of the service's newest task, or why that task waits.
  std::string address_or_error(model::ServiceId service) const {
    const model::Task task = newest_task(service);
    return task.node ? task.addresses.at(0).address.str() : task.status.error();
  }

  model::Task newest_task(model::ServiceId service) const {
    const auto all = tasks(service);
    return **std::ranges::max_element(all, {}, [](const auto& task) { return task->id; });
  }
};

}  // namespace

TEST_CASE("a network's scope comes from the nodes' reports, and a manager's report wins") {
  LanWorld world;
  CHECK(outcome(world.add_network({.name = "a", .driver = "mesh"}))
            .ends_with("are: macvlan, overlay"));
  world.add_driver(1, "mesh");
  world.add_driver(1, "mesh", model::kGlobalNetworkPluginType);
  const auto global =
      world.store().network(world.add_network({.name = "a", .driver = "mesh"}).value());
  CHECK(global->scope == model::NetworkScope::global);
  CHECK(global->vxlan_id != 0);
  world.add_driver(0, "mesh");
  const auto swarm =
      world.store().network(world.add_network({.name = "b", .driver = "mesh"}).value());
  CHECK(swarm->scope == model::NetworkScope::swarm);
  CHECK(swarm->vxlan_id == 0);
}

TEST_CASE("a task waits for a node that has its network's driver") {
  LanWorld world;
  world.regain(0);  // with the default drivers only
  world.regain(1);
  const model::ServiceId web = world.create(World::attached("web", 1, {"lan"}));
  CHECK(world.address_or_error(web) == "no suitable node (no macvlan network driver on 2 nodes)");
  world.add_driver(1, "macvlan");
  CHECK(world.newest_task(web).node == world.node(1));
  CHECK(world.store().service(web)->virtual_ips.empty());
}

TEST_CASE("no task gets a node's address, a fixed one, or one outside the IP range") {
  LanWorld world;
  const model::ServiceId inside = world.start(LanWorld::fixed_at("inside", "10.77.0.2"));
  REQUIRE(world.scale(inside, 0));
  if (GENERATE(false, true)) world.forget_and_replan();
  REQUIRE(world.remove(world.start(LanWorld::fixed_at("outside", "10.77.0.53"))));
  world.settle();
  CHECK(world.address_or_error(world.start(World::attached("a", 1, {"lan"}))) == "10.77.0.3/24");
  const model::ServiceId late = world.start(World::attached("b", 1, {"lan"}));
  CHECK(world.address_or_error(late).starts_with("no address left in network lan"));
  REQUIRE(world.remove(inside));
  world.settle();
  CHECK(world.address_or_error(late) == "10.77.0.2/24");
}

TEST_CASE("a fixed address passes to the next task when the old one has stopped or is lost") {
  LanWorld world;
  const model::ServiceId dns = world.start(LanWorld::fixed_at("dns", "10.77.0.53"));
  const model::Task old = world.newest_task(dns);
  if (GENERATE(false, true)) {
    world.lose(world.index_of(old.node));
  } else {
    REQUIRE(world.set_availability(world.index_of(old.node), model::NodeAvailability::drain));
    CHECK(world.newest_task(dns).desired == model::TaskState::ready);
    world.report(old, model::TaskState::shutdown);
  }
  CHECK(world.newest_task(dns).node != old.node);
  CHECK(world.newest_task(dns).desired == model::TaskState::running);
  CHECK(world.address_or_error(dns) == "10.77.0.53/24");
}

TEST_CASE("a task waits for its fixed address while another service's task has it") {
  LanWorld world;
  const model::ServiceId web = world.start(World::attached("web", 1, {"lan"}));
  const model::ServiceId dns = world.start(LanWorld::fixed_at("dns", "10.77.0.2"));
  CHECK(world.address_or_error(dns).ends_with("in use by task web.1"));
  REQUIRE(world.remove(web));
  world.settle();
  CHECK(world.address_or_error(dns) == "10.77.0.2/24");
}

TEST_CASE("a fixed address is refused if two could use it at once") {
  LanWorld world;
  model::ServiceSpec spec = LanWorld::fixed_at("dns", "10.77.0.53");
  const model::ServiceId dns = world.start(spec);
  const auto add_other = [&](const char* address) {
    return outcome(world.add_service(LanWorld::fixed_at("other", address)));
  };
  CHECK_THAT(add_other("10.77.0.53"), Catch::Contains("belongs to service dns"));
  CHECK_THAT(add_other("10.77.0.1"), Catch::Contains("belongs to node"));
  for (const char* address : {"10.77.0.254", "10.77.0.255", "10.78.0.5", "dns"})
    CHECK(add_other(address).starts_with("400"));
  CHECK(outcome(world.scale(dns, 2)).starts_with("400 Mode: only one task"));
  spec.rollback.emplace().order = model::UpdateOrder::start_first;
  CHECK(outcome(world.update(dns, spec)).starts_with("400 RollbackConfig.Order"));
  REQUIRE(world.update(dns, LanWorld::fixed_at("dns", "10.77.0.54")));
  world.settle();
  CHECK(world.address_or_error(dns) == "10.77.0.54/24");
  CHECK(add_other("10.77.0.53") == "ok");
  CHECK_THAT(outcome(world.roll_back(dns)), Catch::Contains("belongs to service other"));
}

}  // namespace skep::test
