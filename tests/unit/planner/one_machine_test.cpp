// Shared volumes, ports on one address and dotted names: the cases that no transcript can show.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/rules/roles.hpp"
#include "core/rules/validate.hpp"
#include "core/scheduler/groups.hpp"
#include "tests/unit/planner/world.hpp"

namespace skep::test {
namespace {

model::ServiceSpec sharing_spec(const std::string& name) {
  model::ServiceSpec spec = World::spec(name, 1);
  spec.labels["skep.volumes"] = "share";
  spec.task.container.mounts = {{model::MountType::volume, "data", "/data"}};
  return spec;
}

TEST_CASE("a port on one address needs no admin") {
  model::ServiceSpec spec = World::spec("db", 1);
  spec.endpoint.emplace().ports = {{.target = 80, .published = 80}};
  spec.labels["skep.publish.address"] = "127.0.0.1:80";
  CHECK_FALSE(model::validate_service_spec(spec));  // the port is still in ingress mode
  spec.endpoint->ports[0].mode = model::PublishMode::host;
  CHECK(model::host_access(spec).empty());
}

TEST_CASE("a drain warns of every service that shares a volume") {
  World world(2);
  for (const char* name : {"a", "b"}) world.create(sharing_spec(name));
  world.agents_obey();
  CHECK(scheduler::drain_warning(world.store(), *world.store().node(world.node(0)))
            .starts_with("the tasks of a, b stop"));
}

TEST_CASE("a drain warns of a service that the data of its placement group holds back") {
  World world(2);
  for (model::ServiceSpec spec : {sharing_spec("db"), World::spec("proxy", 1)}) {
    spec.labels["skep.group"] = "shop";
    world.create(spec);
  }
  world.agents_obey();
  CHECK(scheduler::drain_warning(world.store(), *world.store().node(world.node(0)))
            .starts_with("the tasks of db, proxy stop"));
}

TEST_CASE("a volume that its node finds to be on a server ties no service to that node") {
  World world(2);
  const auto first = world.tasks(world.create(sharing_spec("a"))).at(0);
  REQUIRE(world.set_availability(0, model::NodeAvailability::pause));
  const model::ServiceId second = world.create(sharing_spec("b"));
  CHECK(world.tasks(second).at(0)->node.none());
  world.report_status(*first, {.state = model::TaskState::running, .nonlocal_volumes = {"data"}});
  CHECK(world.tasks(second).at(0)->node == world.node(1));
}

TEST_CASE("a name may have single dots inside") {
  CHECK(model::validate_name("Name", "example.org_web.1"));
  for (const char* name : {".a", "a.", "a..b"}) CHECK_FALSE(model::validate_name("Name", name));
}

}  // namespace
}  // namespace skep::test
