// Tests which docker login is sent to the daemon with an image.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/registry_login.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

using namespace skep::cli;

TEST_CASE("an image is sent with its registry's login, as by the docker CLI") {
  // "dTpwOnE=" is u:p:q. The expected values were seen in docker's requests.
  const Json config = Json::parse(R"({"auths":{"https://index.docker.io/v1/":{"auth":"dTpw"},
    "reg.example:5000":{"auth":"dTpwOnE="},"https://other.example/v2/":{"auth":"dTpw"}}})");
  const std::string hub =
      "eyJ1c2VybmFtZSI6InUiLCJwYXNzd29yZCI6InAiLCJzZXJ2ZXJhZGRyZXNzIjoiaHR0cHM6Ly9pbmRleC5kb2Nr"
      "ZXIuaW8vdjEvIn0=";
  CHECK(registry_login(config, "httpd:2.4") == hub);
  CHECK(registry_login(config, "someone/httpd") == hub);
  CHECK(registry_login(config, "docker.io/library/httpd") == hub);
  CHECK(registry_login(config, "reg.example:5000/a/b:1") ==
        "eyJ1c2VybmFtZSI6InUiLCJwYXNzd29yZCI6InA6cSIsInNlcnZlcmFkZHJlc3MiOiJyZWcuZXhhbXBsZTo1MDAw"
        "In0=");
  CHECK(registry_login(config, "other.example/a") != registry_login(config, "nowhere.example/a"));
  CHECK(registry_login(config, "nowhere.example/a") == "e30=");
  CHECK(registry_login(Json::object(), "httpd") == "e30=");
}

TEST_CASE("a login stored in a credential helper is an error, not omitted") {
  CHECK_FALSE(registry_login(Json::parse(R"({"credsStore":"x"})"), "httpd"));
  const Json config = Json::parse(R"({"credHelpers":{"reg.example":"x"}})");
  CHECK_FALSE(registry_login(config, "reg.example/a"));
  CHECK(registry_login(config, "httpd") == "e30=");
}
