// The entry point. With "list FOLDER ADDRESS" it loads the driver and prints what it finds. The
// recovery tests run that as a second process to show that no state lives in the first.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <cstdio>
#include <exception>
#include <string_view>

#include "tests/integration/runtime_plugin/world.hpp"
#include "tests/unit/runner.hpp"
#include "tests/unit/skip.hpp"

int main(int count, char** arguments) {
  using skep::test::json;
  if (count == 4 && std::string_view(arguments[1]) == "list") {
    const json config = {{"address", arguments[3]}};
    skep::test::Plugin plugin(config, "node-1", std::string(arguments[2]) + "/data");
    const skep::test::Outcome outcome = plugin.call(plugin.runtime->list, json::object());
    std::puts(outcome.ok() ? outcome.reply.dump().c_str() : outcome.error.c_str());
    return outcome.ok() ? 0 : 1;
  }
  skep::testing::need_root();
  if (access("/usr/bin/containerd", X_OK) != 0) {
    skep::testing::missing("containerd");
  }
  try {
    skep::test::World::get();
  } catch (const std::exception& error) {
    std::printf("the tests' containerd can't be set up: %s\n", error.what());
    return 1;
  }
  const int result = skep::test::run_tests(count, arguments);
  skep::test::World::end();
  return result;
}
