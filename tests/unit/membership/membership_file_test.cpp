// Tests the file that lets a node find its cluster again. An operator may have edited it.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/membership/address_book.hpp"

#include <unistd.h>

#include <catch2/catch.hpp>
#include <cstdlib>
#include <fstream>

namespace skep::membership {
namespace {

struct Folder {
  Folder() {
    std::string pattern = (std::filesystem::temp_directory_path() / "skep-member-XXXXXX").string();
    REQUIRE(mkdtemp(pattern.data()) != nullptr);
    path = pattern;
  }
  ~Folder() { std::filesystem::remove_all(path); }
  std::filesystem::path path;
};

TEST_CASE("a saved membership loads again, and a missing file means none") {
  const Folder folder;
  const std::filesystem::path file = folder.path / "membership.json";
  const auto none = load_membership(file);
  REQUIRE(none);
  CHECK_FALSE(none->has_value());
  MembershipFile saved;
  saved.spread = std::chrono::seconds(15);
  saved.listen_address = "0.0.0.0:2377";
  saved.data_path_address = "10.1.0.2";
  saved.interfaces = {{"10.1.0.2", "eth1"}};
  saved.managers.push_back({model::NodeId{}, "10.1.0.1:2377"});
  REQUIRE(save_membership(file, saved));
  const auto loaded = load_membership(file);
  REQUIRE(loaded);
  REQUIRE(loaded->has_value());
  CHECK((*loaded)->listen_address == saved.listen_address);
  CHECK((*loaded)->data_path_address == saved.data_path_address);
  CHECK((*loaded)->spread == saved.spread);
  CHECK((*loaded)->interfaces == saved.interfaces);
  REQUIRE((*loaded)->managers.size() == 1);
  CHECK((*loaded)->managers[0].address == "10.1.0.1:2377");
}

TEST_CASE("an unreadable file is not treated as missing") {
  const Folder folder;
  const std::filesystem::path file = folder.path / "membership.json";
  std::filesystem::create_symlink(file, file);
  const auto loaded = load_membership(file);
  REQUIRE_FALSE(loaded);
  CHECK(loaded.error().message.find("membership.json: ") != std::string::npos);
}

TEST_CASE("a file with wrongly typed members is rejected by name") {
  const Folder folder;
  const std::filesystem::path file = folder.path / "membership.json";
  for (const char* text : {"no json", "[]", R"({"listen": 7})", R"({"managers": ["10.1.0.1"]})",
                           R"({"managers": [{"address": 1}]})", R"({"managers": {"node": 1}})"}) {
    std::ofstream(file) << text;
    const auto loaded = load_membership(file);
    INFO(text);
    REQUIRE_FALSE(loaded);
    CHECK(loaded.error().kind == ErrorKind::internal);
    CHECK(loaded.error().message.find("membership.json") != std::string::npos);
  }
}

}  // namespace
}  // namespace skep::membership
