// Tests what `skep plugin` rejects without a daemon, and which network `plugin run` may change.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <catch2/catch.hpp>
#include <cstdlib>
#include <string>

#include "tests/unit/cli/fake_daemon.hpp"
#include "tests/unit/skip.hpp"

namespace {

// Creates a network from a namespace that simulates the machine's. Returns whether the bridge
// appears there.
bool leaves_a_bridge(const std::string& option) {
  const std::string line = R"(create {"network": "n1", "name": "mine"})";
  const std::string script = "echo '" + line + "' | " SKEP_TEST_PROGRAM " plugin run " + option +
                             " " SKEP_TEST_NETWORK_PLUGIN " || exit 3\n" +
                             "test -n \"$(ip -o link show type bridge)\"";
  REQUIRE(setenv("SCRIPT", script.c_str(), 1) == 0);
  const int status = std::system("unshare -n sh -c \"$SCRIPT\" >/dev/null");
  REQUIRE(WIFEXITED(status));
  REQUIRE(WEXITSTATUS(status) <= 1);
  return WEXITSTATUS(status) == 0;
}

}  // namespace

TEST_CASE("a network driver that is run by hand changes the machine's network only when told to") {
  skep::testing::need_root();
  CHECK_FALSE(leaves_a_bridge(""));
  CHECK(leaves_a_bridge("--this-network"));
}

TEST_CASE("an invalid log level is rejected before contacting the daemon") {
  const skep::cli::test::FakeDaemon unused;
  const std::string command = "-H unix:///no/daemon/here.sock plugin log-level my-disk ";
  for (const std::string level : {"'loud'", "''"}) {
    CHECK(run_skep(unused, command + level) ==
          "a log level is debug, info, warning or error, not " + level + "\nexit 1\n");
  }
  CHECK(run_skep(unused, command + "debug").ends_with("Is the daemon running?\nexit 1\n"));
}
