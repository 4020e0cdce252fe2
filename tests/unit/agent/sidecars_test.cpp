// Tests tasks that run in the network namespace of another service's task.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "tests/unit/agent/world.hpp"

namespace skep::agent::test {
namespace {

struct SidecarWorld : StartedWorld {
  SidecarWorld() {
    owner.task.service_name = "vpn";
    edit_spec(sidecar).network_of = "VPN";
  }
  bool waits() {
    return shows(sidecar, "waiting for a task of VPN on this node, to use its network");
  }

  AssignedTask owner = World::task(1);
  AssignedTask sidecar = World::task(2);
};

TEST_CASE_METHOD(SidecarWorld, "a sidecar waits for its owner, and gets no network of its own") {
  assign({sidecar});
  REQUIRE(waits());
  CHECK(runtime.containers.empty());
  bring_up({owner, sidecar});
  const drivers::ContainerRequest& joined = runtime.containers.at(id(sidecar)).request;
  CHECK(joined.netns == runtime.containers.at(id(owner)).request.netns);
  CHECK(joined.spec.hostname == id(owner).substr(0, 12));
  CHECK(network.endpoints.size() == 1);
}

TEST_CASE_METHOD(SidecarWorld, "a sidecar is interrupted when its owner ends") {
  bring_up({owner, sidecar});
  restart_agent();
  REQUIRE(has_container(sidecar, ContainerState::running));
  CHECK_FALSE(last(sidecar).interrupted);
  SECTION("it crashes") {
    runtime.end(id(owner), 1);
  }
  SECTION("it is removed") {
    assign({sidecar});
  }
  SECTION("it exits while the agent is down") {
    stop_agent();
    runtime.end(id(owner), 0);
    start_agent();
  }
  REQUIRE(is(sidecar, TaskState::shutdown));
  CHECK(last(sidecar).interrupted);
}

TEST_CASE_METHOD(SidecarWorld, "a sidecar that depends on a healthy owner waits for its check") {
  runtime.image_config = R"({"Healthcheck":{"Test":["CMD","probe"],"Interval":5000000}})";
  runtime.exec_exit = 1;
  owner.service_labels["skep.written-for"] = "machine";
  sidecar.service_labels["skep.depends-on"] = "db:started,vpn:healthy";
  assign({owner});
  REQUIRE(has_container(owner, ContainerState::running));
  assign({owner, sidecar});
  REQUIRE(waits());
  runtime.exec_exit = 0;
  CHECK(is(sidecar, TaskState::running));
}

TEST_CASE_METHOD(SidecarWorld, "a sidecar of a sidecar is rejected") {
  AssignedTask third = World::task(3);
  third.task.service_name = "third";
  edit_spec(third).network_of = "web";
  assign({owner, sidecar, third});
  REQUIRE(is(third, TaskState::rejected));
  CHECK(last(third).error().starts_with("web has no network of its own"));
}

}  // namespace
}  // namespace skep::agent::test
