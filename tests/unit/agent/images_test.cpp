// Tests when a task's image is pulled, and what the agent takes from its configuration.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/base/base64.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/images/image_config.hpp"
#include "tests/unit/agent/world.hpp"

namespace skep::agent::test {
namespace {

const std::string kSha = "sha256:" + std::string(64, 'a');

// Regression: a new build under the same tag was never deployed.
TEST_CASE("a tag that the node has is pulled again by a deploy, but not by a restart") {
  StartedWorld world;
  AssignedTask task = World::task(1);
  task.task.made_for.restart = GENERATE(false, true);
  world.bring_up({task});
  CHECK(world.runtime.pulls == (task.task.made_for.restart ? 0 : 1));
  CHECK(world.last(task).error().empty());
}

TEST_CASE("an image's unknown stop signal is refused only if the service names none") {
  const ImageConfig image = parse_image_config(R"({"StopSignal":"SIGTREM"})");
  CHECK(validate_image_config(image, {}).error().message ==
        "the image's STOPSIGNAL 'SIGTREM' is not a signal; give the service a stop signal");
  CHECK(validate_image_config(image, {.stop_signal = "SIGINT"}));
  CHECK(validate_image_config(parse_image_config(R"({"StopSignal":"quit"})"), {}));
}

TEST_CASE("a container shows its image's entrypoint, command and user, unless it has its own") {
  using List = std::vector<std::string>;
  const ImageConfig image = parse_image_config(R"({"Entrypoint":["e"],"Cmd":["c"],"User":"u"})");
  ContainerConfig config;
  const auto shows = [&](const List& entrypoint, const List& command, const std::string& user) {
    const Container row = container_record(config, image);
    return row.spec.command == entrypoint && row.spec.args == command && row.user == user;
  };
  CHECK(shows({"e"}, {"c"}, "u"));
  config.spec.container.args = {"own"};
  CHECK(shows({"e"}, {"own"}, "u"));
  config.spec.container = {};
  config.spec.container.command = {"own"};
  config.spec.container.user = "7";
  CHECK(shows({"own"}, {}, "7"));
}

TEST_CASE("a digest or an id that the node has is never asked of the registry") {
  World world;
  world.runtime.images = {"docker.io/library/app:1@" + kSha, kSha};
  world.start_agent();
  const std::vector tasks = {World::task(1, "app:1@" + kSha), World::task(2, kSha),
                             World::task(3, std::string(12, 'a')),
                             World::task(4, std::string(64, 'b'))};
  world.assign(tasks);
  for (const size_t i : {0u, 1u, 2u}) CHECK(world.is(tasks[i], TaskState::running));
  CHECK(world.is(tasks[3], TaskState::rejected));
  CHECK(world.runtime.pulls == 0);
}

TEST_CASE("the node's image runs, with a warning, when the registry fails or is silent") {
  World world;
  world.pull_silence_max = std::chrono::milliseconds(20);
  world.runtime.registry_hangs = GENERATE(false, true);
  world.runtime.registry_away = true;
  world.start_agent();
  const AssignedTask task = world.with_state(TaskState::running, World::task(1));
  CHECK_THAT(world.last(task).error(), Catch::StartsWith("runs the node's own httpd: "));
}

TEST_CASE(
    "the tasks of one deploy share a pull, and another takes it over from one that is removed") {
  World world;
  world.runtime.registry_hangs = true;
  world.start_agent();
  const std::vector tasks = {World::task(1), World::task(2), World::task(3)};
  world.assign({tasks[0]});
  REQUIRE(world.until([&] { return world.runtime.pulls == 1; }));
  world.assign(tasks);
  REQUIRE(world.until([&] { return world.network.endpoints.size() == 3; }));
  CHECK(world.runtime.pulls == 1);
  world.assign({tasks[1], tasks[2]});
  REQUIRE(world.until([&] { return world.runtime.pulls == 2; }));
  world.runtime.registry_hangs = false;
  world.runtime.changed.notify();
  CHECK(world.is(tasks[1], TaskState::running));
  CHECK(world.is(tasks[2], TaskState::running));
  CHECK(world.runtime.pulls == 2);
}

TEST_CASE("a service's login goes only to the registry that it is for") {
  StartedWorld world;
  const std::string server = GENERATE("https://index.docker.io/v1/", "other.test");
  AssignedTask task = World::task(1);
  edit_spec(task).registry_auth =
      model::to_base64(R"({"username":"u","serveraddress":")" + server + "\"}");
  world.bring_up({task});
  CHECK(world.runtime.pull_user == (server == "other.test" ? "" : "u"));
}

// Regression: these settings of an image were silently dropped.
TEST_CASE(
    "an image's volumes, labels and ports reach its container, and outlast a restart of the "
    "agent") {
  World world;
  world.runtime.image_config =
      R"({"Volumes":{"/data/":{},"data":{},"/cache":{}},"Labels":{"a":"image","b":"image"},
    "ExposedPorts":{"80":{}}})";
  world.start_agent();
  AssignedTask task = World::task(1);
  edit_spec(task).container.labels["a"] = "service";
  model::Mount& cache = edit_spec(task).container.mounts.emplace_back();
  cache.type = model::MountType::tmpfs;
  cache.target = "/cache/";
  world.bring_up({task});
  world.restart_agent();
  NodeResources node = world.agent->resources();
  REQUIRE(world.until([&] { return node.containers.find(World::id(task)).has_value(); }));
  const auto row = *node.containers.find(World::id(task));
  CHECK(row->labels.at("a") == "service");
  CHECK(row->labels.at("b") == "image");
  CHECK(row->exposed_ports == std::vector<std::string>{"80/tcp"});
  REQUIRE(row->mounts.size() == 2);
  CHECK(row->mounts[1].target == "/data");
  CHECK(node.volumes.find(row->mounts[1].name).has_value());
  world.assign({});
  CHECK(world.until([&] { return node.volumes.list().empty(); }));
}

TEST_CASE("an image with a volume at the root is rejected") {
  World world;
  world.runtime.image_config = R"({"Volumes":{"/a/..":{}},"Labels":[],"Healthcheck":{"Test":1}})";
  world.start_agent();
  const AssignedTask task = world.with_state(TaskState::rejected, World::task(1));
  CHECK_THAT(world.last(task).error(), Catch::Contains("volume at '/'"));
}

}  // namespace
}  // namespace skep::agent::test
