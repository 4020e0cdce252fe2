// Tests which network namespace `skep plugin run` lets a network driver change.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <catch2/catch.hpp>
#include <cstdlib>
#include <string>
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
