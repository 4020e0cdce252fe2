// Tests cleanup of containerd's leftovers from an interrupted task creation.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/strays.hpp"

#include <unistd.h>

#include <catch2/catch.hpp>
#include <fstream>
#include "tests/unit/skip.hpp"

using namespace skep::containerd;
namespace fs = std::filesystem;

TEST_CASE("a bundle without a shim and without a task is removed, one with a task stays") {
  skep::testing::need_root();
  Config config;
  config.space = "skep-test-" + std::to_string(getpid());
  const fs::path bundles = "/run/containerd/io.containerd.runtime.v2.task/" + config.space;
  for (const char* id : {"left", "lives"}) {
    fs::create_directories(bundles / id / "rootfs");
    std::ofstream(bundles / id / "config.json") << "{}";
  }
  end_strays(config, {"left", "lives"}, [](const std::string& id) { return id == "lives"; });
  CHECK_FALSE(fs::exists(bundles / "left"));
  CHECK(fs::exists(bundles / "lives" / "config.json"));
  fs::remove_all(bundles);
}
