// Tests that a new plugin's folder is either complete and correctly named, or absent.
// SPDX-License-Identifier: Apache-2.0
#include <sys/stat.h>

#include <catch2/catch.hpp>
#include <filesystem>
#include <iterator>

#include "cli/plugin/project.hpp"
#include "sdk/os/files.hpp"
#include "tests/unit/temporary_folder.hpp"

using skep::ErrorKind;
using skep::Status;
using namespace skep::cli;

namespace {

namespace fs = std::filesystem;

constexpr PluginTemplateFile kFiles[] = {
    {"network-c", "README.md", "a network\n"},
    {"volume-c", "README.md", "# @name@\n"},
    {"volume-c", "src/@name@.c", "const char* a = \"@name@\", *b = \"@name@@name@ @nam\";\n"},
    {"volume-cpp", "README.md", "in C++\n"}};

class ProjectFolder : public skep::testing::TemporaryFolder {
 public:
  Status make(NewPlugin wanted) const { return make_plugin_project(wanted, path(), kFiles); }
  std::string text(const std::string& inside) const {
    return skep::os::read_or_empty(file(inside));
  }
  size_t entries() const {
    return static_cast<size_t>(std::distance(fs::directory_iterator(path()), {}));
  }
};

}  // namespace

TEST_CASE("a new plugin gets the files of its kind and language, with its name filled in") {
  const ProjectFolder folder;
  const Status made = folder.make({.kind = "volume", .language = "c", .name = "my-disk"});
  if (!made) FAIL(made.error().message);
  CHECK(folder.text("my-disk/README.md") == "# my-disk\n");
  CHECK(folder.text("my-disk/src/my-disk.c") ==
        "const char* a = \"my-disk\", *b = \"my-diskmy-disk @nam\";\n");
  CHECK(folder.entries() == 1);
  CHECK(std::distance(fs::recursive_directory_iterator(folder.path() + "/my-disk"), {}) == 3);
  struct stat status {};
  REQUIRE(stat((folder.path() + "/my-disk").c_str(), &status) == 0);
  CHECK((status.st_mode & 07777) == 0755);
}

TEST_CASE("an invalid plugin name creates nothing") {
  const ProjectFolder folder;
  for (const std::string& name :
       {std::string(), std::string("Disk"), std::string("1disk"), std::string("-disk"),
        std::string("a/b"), std::string(".."), std::string("my_disk"), std::string(65, 'a')}) {
    const Status made = folder.make({.kind = "volume", .language = "c", .name = name});
    REQUIRE(!made);
    CHECK(made.error().kind == ErrorKind::invalid);
    CHECK(made.error().message.find("\"" + name + "\" can't be the name") == 0);
  }
  CHECK(folder.entries() == 0);
}

TEST_CASE("an unknown kind or language lists the available templates") {
  const ProjectFolder folder;
  const Status kind = folder.make({.kind = "volum", .language = "c", .name = "a"});
  REQUIRE(!kind);
  CHECK(kind.error().message ==
        "there is no template for kind \"volum\" in C; there are: network, volume");
  const Status language = folder.make({.kind = "volume", .language = "rust", .name = "a"});
  REQUIRE(!language);
  CHECK(language.error().message.find("--lang knows c and cpp") != std::string::npos);
  CHECK(!folder.make({.kind = "network", .language = "cpp", .name = "a"}));
  CHECK(folder.entries() == 0);
}

TEST_CASE("an existing path is left untouched") {
  const ProjectFolder folder;
  fs::create_directory(folder.path() + "/taken");
  REQUIRE_FALSE(symlink("nowhere", (folder.path() + "/link").c_str()));
  for (const char* name : {"taken", "link"}) {
    const Status made = folder.make({.kind = "volume", .language = "c", .name = name});
    REQUIRE(!made);
    CHECK(made.error().kind == ErrorKind::conflict);
    CHECK(made.error().message ==
          std::string(name) + " already exists; take another name or another folder");
  }
  CHECK(fs::is_empty(folder.path() + "/taken"));
  CHECK(folder.entries() == 2);
}

TEST_CASE("a file that can't be written leaves no folder") {
  const ProjectFolder folder;
  // One path is a file in one row and a folder in the next.
  constexpr PluginTemplateFile kClash[] = {{"volume-c", "a", ""}, {"volume-c", "a/b", ""}};
  CHECK(!make_plugin_project({.kind = "volume", .language = "c", .name = "disk"}, folder.path(),
                             kClash));
  CHECK(folder.entries() == 0);
  CHECK(!make_plugin_project({.kind = "volume", .language = "c", .name = "disk"},
                             folder.path() + "/nowhere", kFiles));
}
