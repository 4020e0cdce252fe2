// Tests the removal of what an interrupted task creation or an outage leaves in containerd.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/orphans.hpp"

#include <unistd.h>

#include <catch2/catch.hpp>
#include <chrono>
#include <fstream>
#include <semaphore>
#include "runtime-containerd/sweep.hpp"
#include "tests/unit/skip.hpp"

using namespace skep::containerd;
namespace fs = std::filesystem;

TEST_CASE("a bundle without a shim and without a task is removed, one with a task stays",
          "[endurance]") {
  skep::testing::need_root();
  Config config;
  config.space = "skep-test-" + std::to_string(getpid());
  const fs::path bundles = "/run/containerd/io.containerd.runtime.v2.task/" + config.space;
  for (const char* id : {"left", "lives"}) {
    fs::create_directories(bundles / id / "rootfs");
    std::ofstream(bundles / id / "config.json") << "{}";
  }
  end_orphans(config, {"left", "lives"}, [](const std::string& id) { return id == "lives"; });
  CHECK_FALSE(fs::exists(bundles / "left"));
  CHECK(fs::exists(bundles / "lives" / "config.json"));
  fs::remove_all(bundles);
}

// containerd died while runc created the process, and the next one knew no task to delete.
TEST_CASE("runc's state of one container is removed") {
  skep::testing::need_root();
  Config config;
  config.space = "skep-test-" + std::to_string(getpid());
  const fs::path states = "/run/containerd/runc/" + config.space;
  for (const char* id : {"left", "lives"}) {
    fs::create_directories(states / id);
    std::ofstream(states / id / "state.json") << "{}";
  }
  remove_runc_state(config, "left");
  CHECK_FALSE(fs::exists(states / "left"));
  CHECK(fs::exists(states / "lives" / "state.json"));
  fs::remove_all(states);
}

// An outage of containerd leaves leases that the driver could not end.
TEST_CASE("the sweep is repeated in the background after an outage") {
  std::counting_semaphore<> in_background(0);
  const auto clean_up = [&](bool may_wait) { in_background.release(may_wait ? 1 : 0); };
  Sweep sweep(
      clean_up, [] { return true; }, [](int, std::string) {});
  sweep.run();
  CHECK_FALSE(in_background.try_acquire());
  sweep.repeat();
  CHECK(in_background.try_acquire_for(std::chrono::seconds(10)));
}
