// Tests old and new drivers with the daemon's loader, which uses the current headers, in and out of
// process.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>
#include <cstdlib>
#include <filesystem>
#include <string>

#include "daemon/drivers/plugin.hpp"
#include "lib/host/catalog.hpp"
#include "tests/unit/drivers/open_plugin.hpp"
#include "tests/unit/drivers/run.hpp"

namespace {

using skep::drivers::Isolation;
using skep::test::Place;
using skep::test::plugin_config;
using skep::test::run;

}  // namespace

TEST_CASE(
    "the daemon loads drivers of the current and next minor version and calls known operations") {
  const std::string plugin =
      GENERATE("old-and-new-c-0", "old-and-new-c-1", "old-and-new-cpp-0", "old-and-new-cpp-1");
  const Isolation isolation = GENERATE(Isolation::process, Isolation::in_process);
  INFO(plugin << (isolation == Isolation::process ? " in a process of its own" : " in-process"));
  const Place place;
  boost::asio::io_context loop;
  auto opened =
      run(loop, skep::test::open_plugin(plugin_config("p", plugin, isolation), place.place()));
  if (!opened) FAIL(opened.error().message);
  const auto& publish = SKEP_OPERATION(SKEP_VOLUME_1, skep_volume_1, publish);
  const std::string request = R"({"volume":"data","holder":"c","holders":[]})";
  const auto reply = run(loop, (*opened)->call(publish, "data", request, {}));
  if (!reply) FAIL(reply.error().message);
  CHECK(*reply == R"({"path":"/srv/data"})");
  const auto& stage = SKEP_OPERATION(SKEP_VOLUME_1, skep_volume_1, stage);
  const auto staged = run(loop, (*opened)->call(stage, "data", request, {}));
  REQUIRE_FALSE(staged);
  CHECK(staged.error().kind == skep::ErrorKind::unimplemented);
  run(loop, (*opened)->end());
}

TEST_CASE("the daemon rejects a driver that needs the next host and says why") {
  const std::string plugin = GENERATE("old-and-new-c-1-needed", "old-and-new-cpp-1-needed");
  const Isolation isolation = GENERATE(Isolation::process, Isolation::in_process);
  const std::filesystem::path marker =
      std::filesystem::temp_directory_path() / ("abi-daemon-marker-" + std::to_string(getpid()));
  const Place place;
  boost::asio::io_context loop;
  setenv("SKEP_TEST_MARKER", marker.c_str(), 1);
  const auto opened =
      run(loop, skep::test::open_plugin(plugin_config("p", plugin, isolation), place.place()));
  unsetenv("SKEP_TEST_MARKER");
  REQUIRE_FALSE(opened);
  CHECK_THAT(opened.error().message,
             Catch::Contains("host_too_old: ") &&
                 Catch::Contains("needs plugin ABI 1.2, this host has 1.1; update skep"));
  CHECK_FALSE(std::filesystem::exists(marker));
}
