// Tests pulling images from a private loopback registry, listing each once, and removing them.
// SPDX-License-Identifier: Apache-2.0
#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>

#include "tests/integration/runtime_plugin/world.hpp"
#include "tests/unit/skip.hpp"

namespace skep::test {

namespace {

int free_port() {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  bind(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address);
  socklen_t length = sizeof address;
  getsockname(fd, reinterpret_cast<sockaddr*>(&address), &length);
  close(fd);
  return ntohs(address.sin_port);
}

class Registry {
 public:
  explicit Registry(const World& world) : host_("127.0.0.1:" + std::to_string(free_port())) {
    if (!std::filesystem::exists("/usr/bin/docker-registry"))
      skep::testing::missing("docker-registry");
    const std::string config = world.folder() + "/registry.yml";
    std::ofstream(config)
        << "version: 0.1\nlog: {level: error}\nstorage: {filesystem: {rootdirectory: "
        << world.folder() << "/registry}}\nhttp: {addr: '" << host_ << "'}\n";
    process_.emplace(os::must(os::spawn({.arguments = {"docker-registry", "serve", config},
                                         .output = os::kNullDevice,
                                         .errors = os::kNullDevice})));
    world.shell("for i in $(seq 100); do curl -fs http://" + host_ +
                "/v2/ >/dev/null && exit 0; sleep 0.05; done; exit 1");
  }
  const std::string& host() const { return host_; }

 private:
  std::string host_;
  std::optional<os::Child> process_;
};

}  // namespace

TEST_CASE_METHOD(WithDriver,
                 "an image is pulled, is one image under all its names, runs, and is removed") {
  const Registry registry(world);
  const std::string name = registry.host() + "/tiny:2";
  world.shell(ctr + "images tag " + kImageName + " " + name);
  world.shell(ctr + "images push --plain-http " + name);
  world.shell(ctr + "images rm " + name);
  REQUIRE(call(images.inspect, {{"image", name}}).status == SKEP_E_NOTFOUND);

  const json pulled = ok(images.pull, {{"image", name}});
  const std::string image_id = pulled.at("id");
  const json by_id = ok(images.inspect, {{"image", image_id}});
  CHECK(by_id.at("config").at("Env") == json({"FROM_IMAGE=yes"}));
  CHECK(by_id.at("layers").size() == 1);
  int seen = 0;
  const Outcome listed = call(images.list, json::object());
  for (const json& image : listed.reply.at("images")) {
    if (image.at("id") == image_id) ++seen;
  }
  CHECK(seen == 1);

  const std::string id = world.new_id();
  json request = world.request(id, "true");
  request["image"] = name;
  ok(runtime.create, request);
  const json untagged = ok(images.remove, {{"image", name}, {"force", false}});
  CHECK(untagged.at("deleted").empty());
  const Outcome used = call(images.remove, {{"image", kImageName}, {"force", false}});
  CHECK(used.status == SKEP_E_BUSY);
  CHECK(used.error.find(id) != std::string::npos);
  remove(id);
}

TEST_CASE_METHOD(WithDriver, "a pull distinguishes a missing image from an unreachable registry") {
  const std::string nobody = "127.0.0.1:" + std::to_string(free_port());
  const Outcome away = call(images.pull, {{"image", nobody + "/x:1"}});
  CHECK(away.status == SKEP_E_UNAVAILABLE);
  CHECK(away.error.find(nobody) != std::string::npos);
  const Registry registry(world);
  const Outcome missing = call(images.pull, {{"image", registry.host() + "/x:1"}});
  INFO(missing.error);
  CHECK(missing.status == SKEP_E_NOTFOUND);
}

TEST_CASE_METHOD(WithDriver,
                 "a look-up goes through the proxy, unless the registry is on this machine") {
  const Registry registry(world);
  const std::string port = std::to_string(free_port());
  for (const char* name : {"http_proxy", "https_proxy"})
    setenv(name, ("127.0.0.1:" + port).c_str(), 1);
  const Outcome own = call(images.resolve, {{"image", registry.host() + "/x:1"}});
  const Outcome far = call(images.resolve, {{"image", "registry.invalid/x:1"}});
  for (const char* name : {"http_proxy", "https_proxy"}) unsetenv(name);
  CHECK(own.status == SKEP_E_NOTFOUND);
  CHECK_THAT(far.error, Catch::Contains("port " + port));
}

}  // namespace skep::test
