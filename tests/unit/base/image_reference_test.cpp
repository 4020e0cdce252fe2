// Tests the forms in which an image can be named.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/image_reference.hpp"

#include <catch2/catch.hpp>

namespace skep::model {
namespace {

const std::string kHex(64, 'a');
const std::string kDigest = "@sha256:" + kHex;

TEST_CASE("image names convert to the full form and back") {
  const std::vector<std::pair<std::string, std::string>> names = {
      {"httpd", "docker.io/library/httpd:latest"},
      {"httpd:5000", "docker.io/library/httpd:5000"},
      {"team/web", "docker.io/team/web:latest"},
      {"library/a/b", "docker.io/library/a/b:latest"},
      {"localhost/web", "localhost/web:latest"},
      {"Registry/web:V1", "Registry/web:V1"},
      {"[fd00::1]:5000/web", "[fd00::1]:5000/web:latest"},
      {"reg.test:5000/a/b-c__d:v1", "reg.test:5000/a/b-c__d:v1"},
      {"httpd" + kDigest, "docker.io/library/httpd" + kDigest},
      {"httpd:2.4" + kDigest, "docker.io/library/httpd:2.4" + kDigest},
      {"index.docker.io/httpd", "docker.io/library/httpd:latest"},
  };
  for (const auto& [name, full] : names) {
    CHECK(full_image_name(name) == full);
    CHECK(full_image_name(familiar_image_name(full)) == full);
  }
  CHECK(familiar_image_name("docker.io/library/httpd:2.4") == "httpd:2.4");
  CHECK(familiar_image_name("docker.io/team/web:1") == "team/web:1");
}

TEST_CASE("an invalid image name is rejected with Docker's message") {
  for (const char* bad : {"", ":tag", "a:", "a b", "-a", "a//b", "a@sha256:12", "a___b", "a..b",
                          "http://a/b", "a:t@x", "/a", "a/"}) {
    const Result<ImageReference> got = parse_image_reference(bad);
    INFO(bad);
    REQUIRE_FALSE(got.has_value());
    CHECK(got.error().message == "invalid reference format");
  }
  CHECK(parse_image_reference("Httpd").error().message ==
        "invalid reference format: repository name must be lowercase");
}

TEST_CASE("an image id is not taken for a repository") {
  for (const std::string& id : {kHex, "sha256:" + kHex, kHex.substr(0, 12)}) {
    CHECK(is_image_id(id));
    CHECK(full_image_name(id) == id);
  }
  CHECK_FALSE(parse_image_reference(kHex));
  CHECK_FALSE(parse_image_reference("sha256:" + kHex));
  CHECK_FALSE(is_image_id("cafe"));
  CHECK_FALSE(is_image_id(kHex.substr(0, 12) + ":latest"));
}

TEST_CASE("a listing leaves the digest out only if a tag remains") {
  CHECK(without_needless_digest("r:5000/a:1" + kDigest) == "r:5000/a:1");
  CHECK(without_needless_digest("r:5000/a" + kDigest) == "r:5000/a" + kDigest);
}

TEST_CASE("a login's server names the registry of its images") {
  CHECK(registry_of_server("https://index.docker.io/v1/") == "docker.io");
  CHECK(registry_of_server("http://reg.test:5000/v2/") == "reg.test:5000");
  CHECK(registry_of_server("reg.test") == "reg.test");
}

}  // namespace
}  // namespace skep::model
