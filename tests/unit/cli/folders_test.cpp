// Tests what `stack deploy --refill` refuses before it asks a daemon.
// SPDX-License-Identifier: Apache-2.0
#include "cli/stack/folders.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "tests/unit/temporary_folder.hpp"

namespace skep::cli {

// Regression: the missing file counted as an empty one, which replaced the database.
TEST_CASE("a refill from a missing file is refused") {
  const skep::testing::TemporaryFolder folder;
  Daemon daemon;
  daemon.host = "unix://" + folder.file("none.sock");
  compose::Project project;
  project.folder = folder.path();
  const compose::Upload upload{folder.file("app.db"), "./app.db", "shop_app-db", "app.db", true};
  FolderOptions options;
  options.refill.push_back("./app.db");
  Json body;
  const auto sent = send_folders(daemon, project, {upload}, options, Json::array(), body);
  REQUIRE_FALSE(sent);
  CHECK_THAT(sent.error().message, Catch::StartsWith("./app.db doesn't exist here"));
}

}  // namespace skep::cli
