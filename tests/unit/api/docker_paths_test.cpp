// Tests which of skep's paths replace Docker's socket and data folder in a bind mount.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/docker_paths.hpp"

#include <catch2/catch.hpp>

#include "core/store/draft.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {
namespace {

model::ServiceSpec service_binding(const std::string& source) {
  model::ServiceSpec spec{.name = "web"};
  spec.task.container.image = kPinnedApp;
  spec.task.container.mounts = {{.type = model::MountType::bind, .source = source, .target = "/t"}};
  return spec;
}

// "SOURCE at TARGET" for each mount on the node, then the warning.
std::string bound_on_node(const std::string& source, model::Labels labels = {}) {
  model::ServiceSpec spec = service_binding(source);
  spec.labels = std::move(labels);
  spec.task.binds_host_paths = model::wants_host_paths(spec);
  std::string text;
  for (const model::Mount& mount : model::node_mounts(spec.task, {"/api", "/logs", "/volumes"})) {
    text += mount.source + " at " + mount.target + ". ";
  }
  return text + model::docker_paths_warning(spec.task);
}

TEST_CASE("binds of Docker's paths get skep's counterparts, or a warning") {
  const std::string only =
      "of Docker's data folder, skep has only containers (the logs) and volumes";
  CHECK(bound_on_node("/var/run/docker.sock") == "/api at /t. ");
  CHECK(bound_on_node("//run/./docker.sock") == "/api at /t. ");
  CHECK(bound_on_node("/var/lib/docker/containers/") == "/logs at /t. ");
  CHECK(bound_on_node("/var/lib/docker/volumes/db/_data") == "/volumes/db/_data at /t. ");
  CHECK(bound_on_node("/var/lib/docker/") ==
        "/volumes at /t/volumes. /logs at /t/containers. " + only);
  CHECK(bound_on_node("/var/lib/docker/volumes/../image") ==
        "/var/lib/docker/volumes/../image at /t. " + only +
            ", so /var/lib/docker/image is the machine's own path");
  for (const std::string other : {"/var/lib/docker-data", "/var/run", "/run/docker.socket"}) {
    CHECK(bound_on_node(other) == other + " at /t. ");
  }
  CHECK(bound_on_node("/var/lib/docker", {{"skep.api", "host"}}) == "/var/lib/docker at /t. ");
}

TEST_CASE("only a bind of /run that holds the socket's mount point is split") {
  const auto is_around = [](const char* source, const char* target, const char* socket_target) {
    const std::vector<model::Mount> mounts = {
        {.type = model::MountType::bind, .source = "/api", .target = socket_target},
        {.type = model::MountType::bind, .source = source, .target = target}};
    return model::bind_around_socket(mounts, {"/api", "/logs", "/volumes"}) == &mounts.back();
  };
  CHECK(is_around("/var/run/", "/var/run/", "/var/run/docker.sock"));
  CHECK(is_around("/run", "/run", "/var/run/docker.sock"));
  CHECK(is_around("/run", "/host", "/host/docker.sock"));
  CHECK_FALSE(is_around("/run", "/host", "/var/run/docker.sock"));
  CHECK_FALSE(is_around("/srv", "/var/run", "/var/run/docker.sock"));
}

TEST_CASE("the label skep.api changes the template, and has two values") {
  const model::ServiceSpec spec = service_binding("/run/docker.sock");
  ManagerWorld world;
  world.start_with(spec);
  const auto update = [&](const std::string& fields) {
    return world.update_web(
        kPinnedApp, "", R"("Mounts":[{"Type":"bind","Source":"/run/docker.sock","Target":"/t"}],)",
        fields);
  };
  CHECK(update("") == R"(200 {"Warnings":null})");
  CHECK((world.stored() == spec.task));
  update(R"("Labels":{"skep.api":"host"},)");
  CHECK(world.stored().binds_host_paths);
  update(R"("Labels":{"skep.api":"read"},)");
  CHECK_FALSE(world.stored().binds_host_paths);
  CHECK(world.stored().reads_api_only);
  CHECK(update(R"("Labels":{"skep.api":"Docker"},)") ==
        "400 Labels: label 'skep.api' is 'Docker'; expected host or read");
}

TEST_CASE("a split bind is a tmpfs with a bind for each entry, and stays read-only") {
  model::Mount folder{model::MountType::bind, "/run", "/host"};
  folder.read_only = true;
  const std::vector<model::Mount> parts = model::split_bind(folder, {"lock"});
  REQUIRE(parts.size() == 2);
  CHECK(parts[0].type == model::MountType::tmpfs);
  CHECK(parts[0].target == "/host");
  CHECK(parts[1].source == "/run/lock");
  CHECK(parts[1].target == "/host/lock");
  for (const model::Mount& part : parts) CHECK(part.read_only);
}

}  // namespace
}  // namespace skep::api::test
