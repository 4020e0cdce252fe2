// Tests that a registry's settings are read as containerd reads them.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/registry_hosts.hpp"

#include <catch2/catch.hpp>
#include <fstream>

#include "core/rules/image_reference.hpp"
#include "runtime-containerd/text.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::containerd {
namespace {

using Texts = std::vector<std::string>;

struct Settings : testing::TemporaryFolder {
  void put(const std::string& name, const std::string& text) const {
    std::filesystem::create_directories(std::filesystem::path(file(name)).parent_path());
    std::ofstream(file(name)) << text;
  }
  std::vector<RegistryHost> hosts(const std::string& registry) const {
    return registry_hosts(file("first") + ":" + file("second"), registry);
  }
  Texts urls(const std::string& registry) const {
    Texts all;
    for (const RegistryHost& host : hosts(registry)) all.push_back(host.url);
    return all;
  }
};

TEST_CASE("without settings only a registry on loopback may speak plain HTTP") {
  const Settings none;
  CHECK(none.urls("docker.io") == Texts{"https://registry-1.docker.io/v2"});
  CHECK(none.urls("127.example:5000") == Texts{"https://127.example:5000/v2"});
  CHECK(none.urls("localhost:5000").back() == "http://localhost:5000/v2");
  CHECK(none.urls("[::1]:5000").back() == "http://[::1]:5000/v2");
}

// Regression: the host took MyReg for a registry and gave its login, which the driver sent to the
// Hub.
TEST_CASE("the driver and the host agree on an image's registry") {
  const std::string image =
      GENERATE("app", "team/app:1", "MyReg/app", "localhost/app", "r.test/app", "r:5000/app");
  CHECK(normalise_reference(image) == model::full_image_name(image));
}

TEST_CASE("mirrors are tried in the order of the file, and the server last") {
  const Settings settings;
  settings.put("second/reg.test_5000_/hosts.toml", R"(
    ca = "root.pem"
    [host."http://z.test/cache/"]
    capabilities = ["pull"]
    [host."a.test/api"]
    override_path = true
    client = [["/c.pem", "k.pem"]]
    header = { x-key = ["1", "2"] })");
  CHECK(settings.urls("reg.test:5000") ==
        Texts{"http://z.test/cache/v2", "https://a.test/api", "https://reg.test:5000/v2"});
  const std::vector<RegistryHost> hosts = settings.hosts("reg.test:5000");
  CHECK_FALSE(hosts[0].resolves);
  CHECK(hosts[1].client_certificate == "/c.pem");
  CHECK(hosts[1].client_key == settings.file("second/reg.test_5000_/k.pem"));
  CHECK(hosts[1].headers == Texts{"x-key: 1", "x-key: 2"});
  CHECK(hosts[2].ca_files == Texts{settings.file("second/reg.test_5000_/root.pem")});
}

TEST_CASE("a folder without hosts.toml holds certificates as Docker keeps them") {
  const Settings settings;
  for (const char* name : {"ca.crt", "me.cert", "me.key"}) {
    settings.put(std::string("first/_default/") + name, "");
  }
  const RegistryHost host = settings.hosts("reg.test").at(0);
  CHECK(host.ca_files == Texts{settings.file("first/_default/ca.crt")});
  CHECK(host.client_key == settings.file("first/_default/me.key"));
}

TEST_CASE("a hosts.toml that containerd would skip is an error that names it") {
  const Settings settings;
  for (const char* text : {"[host", "server = \"http://reg.test\"", "[host.a]\nca = 1"}) {
    settings.put("first/reg.test/hosts.toml", text);
    CHECK_THROWS_WITH(settings.hosts("reg.test"), Catch::Contains("first/reg.test/hosts.toml: "));
  }
}

}  // namespace
}  // namespace skep::containerd
