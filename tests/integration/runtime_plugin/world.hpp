// The test environment: a private containerd with root, state and socket in a temporary folder, a
// tiny image, and an empty network namespace. Everything is removed on exit, including containers
// left by failed tests.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>

#include "sdk/os/process.hpp"
#include "tests/integration/runtime_plugin/plugin_host.hpp"

namespace skep::test {

inline constexpr const char* kImageName = "docker.io/library/tiny:1";

class World {
 public:
  World();
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  // Created on first use.
  static World& get();
  static void end();

  void start_containerd();
  void kill_containerd();  // SIGKILL, and reaped
  // A connected driver instance with an active subscription.
  std::unique_ptr<Plugin> plugin();
  const std::string& folder() const { return folder_; }
  std::string netns_path() const { return "/run/netns/" + netns_; }
  // A fresh container id.
  std::string new_id();
  // A create request for `sh -c SCRIPT` with its log.
  json request(const std::string& id, const std::string& script) const;
  std::string log_of(const std::string& id) const;
  // Runs a shell command and returns its output. Fails the test if the command fails.
  std::string shell(const std::string& command) const;

 private:
  void clean_up();

  std::string folder_;
  std::string netns_;
  std::optional<os::Child> containerd_;
  int next_ = 0;
};

// A slow registry on loopback (support/nodes/registry.py), for as long as the object lives.
class SlowRegistry {
 public:
  SlowRegistry();
  // The reference of an image that the registry generates from `name`.
  std::string image(const std::string& name) const;

 private:
  std::optional<os::Child> process_;
  std::string port_;
};

// The fixture of most tests: a driver that is connected to the private containerd.
struct WithDriver {
  Outcome call(skep_call function, const json& request) { return plugin->call(function, request); }
  // Returns the reply. A failed call throws, which fails the test.
  json ok(skep_call function, const json& request);
  // Creates and starts a container.
  void start(const json& request);
  // Creates and starts `sh -c SCRIPT`. Returns the id.
  std::string run(const std::string& script);
  // Runs a container that waits for signals. Returns its id once `traps` are set.
  std::string run_trapping(const std::string& traps);
  json inspect(const std::string& id) { return ok(runtime.inspect, {{"id", id}}); }
  void remove(const std::string& id) { ok(runtime.remove, {{"id", id}, {"force", true}}); }

  World& world = World::get();
  std::unique_ptr<Plugin> plugin = world.plugin();
  const skep_base_1 base = *plugin->base;
  const skep_runtime_1 runtime = *plugin->runtime;
  const skep_runtime_exec_1 exec = *plugin->exec;
  const skep_runtime_images_1 images = *plugin->images;
  const std::string ctr = "ctr -a " + world.folder() + "/c.sock -n k8s.io ";
};

}  // namespace skep::test
