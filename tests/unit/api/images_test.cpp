// Tests what becomes of a service's digest at an update, and the check of a login.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/base/base64.hpp"
#include "core/store/draft.hpp"
#include "tests/unit/api/api_world.hpp"

namespace skep::api::test {
namespace {

const std::string kPinned = "app:latest@sha256:" + std::string(64, 'a');
constexpr char kOldPlatforms[] =
    R"("Placement":{"Platforms":[{"Architecture":"amd64","OS":"linux"}]},)";

// A manager whose service "web" is pinned. Anonymous lookups fail.
struct PinnedWorld : ManagerWorld {
  explicit PinnedWorld(const std::string& login = "") {
    spec.task.container.image = kPinned;
    spec.task.placement.emplace().platforms = {{.architecture = "amd64", .os = "linux"}};
    spec.task.registry_auth = model::to_base64(login);
    start_with(spec);
  }
  void fail_lookup(const std::string& image) {
    REQUIRE(ask("GET", "/distribution/" + image + "/json").status == 403);
  }

  model::ServiceSpec spec;
};

TEST_CASE("a redeploy whose lookup failed keeps the digest and warns, but only that redeploy") {
  PinnedWorld world;
  world.fail_lookup("docker.io/library/app");
  CHECK_THAT(world.update_web("app:latest"),
             Catch::Contains("(denied), so the service keeps its digest"));
  CHECK(world.stored() == world.spec.task);
  CHECK(world.update_web("app:latest") == R"(200 {"Warnings":null})");
  CHECK(world.stored().container.image == "app:latest");
}

TEST_CASE("another tag whose lookup failed is taken, without the last image's platforms") {
  PinnedWorld world;
  world.fail_lookup("app:late");
  CHECK_THAT(world.update_web("app:late", kOldPlatforms), Catch::Contains("no digest is recorded"));
  CHECK(world.stored().container.image == "app:late");
  CHECK(world.stored().placement->platforms.empty());
}

// This is what `docker stack deploy --resolve-image=changed` sends.
TEST_CASE("the recorded digest without its platforms is no change") {
  PinnedWorld world;
  world.update_web(kPinned);
  CHECK(world.stored() == world.spec.task);
}

TEST_CASE("a lookup that was denied to the client is repeated with the service's login") {
  PinnedWorld world(R"({"username":"u"})");
  world.fail_lookup("app:latest");
  CHECK(world.update_web("app:latest") == R"(200 {"Warnings":null})");
  CHECK(world.stored().container.image == "app:latest@sha256:" + std::string(64, 'b'));
  CHECK(world.stored().placement->platforms.at(0).architecture == "arm64");
}

TEST_CASE("a lookup of an image that its registry hides is repeated with the service's login") {
  PinnedWorld world(R"({"username":"u"})");
  REQUIRE(world.ask("GET", "/distribution/hidden:1/json").status == 404);
  world.update_web("hidden:1");
  CHECK(world.stored().container.image == "hidden:1@sha256:" + std::string(64, 'b'));
}

TEST_CASE("a new digest whose platforms are unknown doesn't inherit the last image's") {
  PinnedWorld world;
  REQUIRE(world.ask("GET", "/distribution/anywhere/json").status == 200);
  world.update_web("anywhere@sha256:" + std::string(64, 'c'), kOldPlatforms);
  CHECK(world.stored().placement->platforms.empty());
}

TEST_CASE("a wrong login is 401, and a malformed one 400") {
  ApiWorld world;
  CHECK(world.ask("POST", "/auth", R"({"username":"u","email":""})").status == 200);
  CHECK(told(world.ask("POST", "/auth", R"({"username":"x"})")) == "401 login failed: denied");
  for (const char* body : {"", "{}", "[", R"({"username":1})"}) {
    CHECK(world.ask("POST", "/auth", body).status == 400);
  }
}

}  // namespace
}  // namespace skep::api::test
