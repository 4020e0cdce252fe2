// Tests the files in which a node keeps its cluster and its name. An operator may have edited them.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/address_book.hpp"

#include <unistd.h>

#include <catch2/catch.hpp>
#include <cstdlib>
#include <fstream>

#include "daemon/membership/spare_file.hpp"
#include "tests/unit/failure_of.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::membership {
namespace {

TEST_CASE("a saved membership loads again, and a missing file means none") {
  const testing::TemporaryFolder folder;
  const std::string file = folder.file("membership.json");
  CHECK_FALSE(load_membership(file).value().has_value());
  MembershipFile saved;
  saved.spread = std::chrono::seconds(15);
  saved.listen_address = "0.0.0.0:2377";
  saved.data_path_address = "10.1.0.2";
  saved.interfaces = {{"10.1.0.2", "eth1"}};
  saved.managers.push_back({model::NodeId{}, "10.1.0.1:2377"});
  REQUIRE(save_membership(file, saved));
  const MembershipFile loaded = load_membership(file).value().value();
  CHECK(loaded.listen_address == saved.listen_address);
  CHECK(loaded.data_path_address == saved.data_path_address);
  CHECK(loaded.spread == saved.spread);
  CHECK(loaded.interfaces == saved.interfaces);
  CHECK(loaded.managers == saved.managers);
}

TEST_CASE("an unreadable file is not treated as missing") {
  const testing::TemporaryFolder folder;
  const std::string file = folder.file("membership.json");
  std::filesystem::create_symlink(file, file);
  CHECK_THAT(failure_of(load_membership(file)).message, Catch::Contains("membership.json: "));
}

TEST_CASE("a file with wrongly typed fields is rejected by name") {
  const testing::TemporaryFolder folder;
  const std::string file = folder.file("membership.json");
  for (const char* text : {"no json", "[]", R"({"listen": 7})", R"({"managers": ["10.1.0.1"]})",
                           R"({"managers": [{"address": 1}]})", R"({"managers": {"node": 1}})"}) {
    std::ofstream(file) << text;
    const auto loaded = load_membership(file);
    INFO(text);
    REQUIRE_FALSE(loaded);
    CHECK(loaded.error().kind == ErrorKind::internal);
    CHECK_THAT(loaded.error().message, Catch::Contains("membership.json"));
  }
}

// A machine may be renamed, but its drivers' objects carry the old name.
TEST_CASE("a node keeps its original name") {
  const testing::TemporaryFolder folder;
  CHECK(persistent_name(folder.file("node-name"), "first").value() == "first");
  CHECK(persistent_name(folder.file("node-name"), "second").value() == "first");
  CHECK_FALSE(persistent_name(folder.file("no/such/folder"), "first"));
}

TEST_CASE("a file that can't be read is neither made anew nor copied to its spare") {
  const testing::TemporaryFolder folder;
  const std::string file = folder.file("node-name");
  REQUIRE(symlink("node-name", file.c_str()) == 0);  // a loop, which even root can't read
  CHECK_FALSE(persistent_name(file, "second"));

  const std::string other = folder.file("other");
  REQUIRE(symlink("other", other.c_str()) == 0);
  std::ofstream(other + ".spare") << "first\n";
  update_spare(other);
  CHECK(persistent_name(other, "second").value() == "first");
}

}  // namespace
}  // namespace skep::membership
