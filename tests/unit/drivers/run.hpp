// Helpers to run a coroutine to completion, and to run drivers in and out of process.
//
// A loop that watches a driver's process never runs out of work, so it is run until a condition
// holds or a deadline expires.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <stdlib.h>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <catch2/catch.hpp>
#include <chrono>
#include <exception>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>

#include "daemon/drivers/plugin_config.hpp"
#include "tests/unit/temporary_folder.hpp"
#include "tests/unit/until.hpp"

namespace skep::test {

inline std::string fake_plugin(const std::string& name) {
  return std::string(SKEP_TEST_PLUGINS) + "/" + name + ".so";
}

using testing::until;

// Requires: the coroutine ends within two minutes.
template <class T>
T run(boost::asio::io_context& loop, boost::asio::awaitable<T> work) {
  std::optional<T> result;
  boost::asio::co_spawn(loop, std::move(work), [&](std::exception_ptr error, T value) {
    if (error) std::rethrow_exception(error);
    result = std::move(value);
  });
  REQUIRE(until(
      loop, [&] { return result.has_value(); }, std::chrono::minutes(2)));
  return std::move(*result);
}

inline void run(boost::asio::io_context& loop, boost::asio::awaitable<void> work) {
  bool ended = false;
  boost::asio::co_spawn(loop, std::move(work), [&](std::exception_ptr error) {
    if (error) std::rethrow_exception(error);
    ended = true;
  });
  REQUIRE(until(
      loop, [&] { return ended; }, std::chrono::minutes(2)));
}

// A temporary folder for drivers.
class Place : public testing::TemporaryFolder {
 public:
  drivers::PluginEnvironment place() const {
    drivers::PluginEnvironment made;
    made.run_dir = file("run");
    made.data_dir = file("data");
    made.node = "node-1";
    made.helper = SKEP_TEST_PLUGIN_HOST;
    return made;
  }

  const std::string& folder = path();
};

inline drivers::PluginConfig plugin_config(const std::string& name, const std::string& fake,
                                           drivers::Isolation isolation,
                                           const std::string& config = "{}") {
  drivers::PluginConfig made;
  made.name = name;
  made.path = fake_plugin(fake);
  made.config = config;
  made.isolation = isolation;
  return made;
}

}  // namespace skep::test
