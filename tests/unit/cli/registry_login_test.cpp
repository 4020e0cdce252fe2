// Tests which docker login is sent to the daemon with an image.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/registry_login.hpp"

#include <catch2/catch.hpp>
#include <fstream>
#include <nlohmann/json.hpp>

#include "core/base/base64.hpp"
#include "tests/unit/temporary_folder.hpp"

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

TEST_CASE("a login comes from the registry's credential helper, or else from the store") {
  const skep::testing::TemporaryFolder folder;
  std::ofstream(folder.file("docker-credential-test")) << R"sh(#!/bin/sh
read -r server
case $1:$server in
  get:https://index.docker.io/v1/) echo '{"Username":"u","Secret":"p"}' ;;
  get:token.test) echo '{"Username":"<token>","Secret":"t"}' ;;
  get:locked.test) echo 'the keychain is locked'; exit 1 ;;
  *) echo 'credentials not found in native keychain'; exit 1 ;;
esac
)sh";
  std::filesystem::permissions(folder.file("docker-credential-test"),
                               std::filesystem::perms::owner_all);
  setenv("PATH", (folder.path() + ":" + std::getenv("PATH")).c_str(), 1);
  const Json config = Json::parse(R"({"credsStore":"test","auths":{"file.test":{"auth":"dTpw"}},
    "credHelpers":{"gone.test":"gone","file.test":""}})");
  const auto login = [&](const std::string& image) {
    const skep::Result<std::string> header = registry_login(config, image);
    return header ? skep::model::from_base64(*header).value() : header.error().message;
  };
  CHECK(login("httpd") ==
        R"({"username":"u","password":"p","serveraddress":"https://index.docker.io/v1/"})");
  CHECK(login("token.test/a") == R"({"serveraddress":"token.test","identitytoken":"t"})");
  CHECK(login("other.test/a") == "{}");
  CHECK(login("file.test/a") == R"({"username":"u","password":"p","serveraddress":"file.test"})");
  CHECK(login("locked.test/a") == "docker-credential-test failed: the keychain is locked");
  CHECK(login("gone.test/a") == "can't run docker-credential-gone: No such file or directory");
}
