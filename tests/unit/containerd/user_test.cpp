// Tests how a container's user is read from an image that may be hostile.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/user.hpp"

#include <sys/inotify.h>
#include <sys/stat.h>

#include <catch2/catch.hpp>
#include <fstream>

#include "sdk/os/descriptor.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::containerd {
namespace {

using Ids = std::vector<uint32_t>;

struct Layer : testing::TemporaryFolder {
  Layer() {
    std::filesystem::create_directory(file("etc"));
    std::ofstream(file("etc/passwd")) << "root:x:0:0\nalice:x:1000:1001\n";
  }
};

// Regression: the file was opened first and checked afterwards. A FIFO needs no root and stands for
// a device here.
TEST_CASE("a special file in place of an image's group file is never opened") {
  const Layer layer;
  REQUIRE(mkfifo(layer.file("etc/group").c_str(), 0644) == 0);
  const Descriptor opens(inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
  REQUIRE(inotify_add_watch(opens.get(), layer.file("etc/group").c_str(), IN_OPEN) >= 0);
  CHECK(resolve_user("alice", {}, {layer.path()}).uid == 1000);
  char event[256];
  CHECK(read(opens.get(), event, sizeof event) == -1);
}

// Regression: CVE-2022-36109.
TEST_CASE("the primary group is among the supplementary groups, once") {
  const Layer layer;
  std::ofstream(layer.file("etc/group")) << "friends:x:2000:alice\nalice:x:1001:alice\n";
  CHECK(resolve_user("", {}, {layer.path()}).groups == Ids{0});
  CHECK(resolve_user("alice", {"7"}, {layer.path()}).groups == Ids{1001, 2000, 7});
  CHECK(resolve_user("alice:friends", {}, {layer.path()}).groups == Ids{2000});
  CHECK(resolve_user("alice:", {}, {layer.path()}).groups == Ids{1001, 2000});
}

TEST_CASE("an id with which a process would stay root is refused") {
  const Layer layer;
  CHECK(resolve_user("2147483647", {}, {layer.path()}).uid == 2147483647);
  CHECK_THROWS(resolve_user("4294967295", {}, {layer.path()}));
  CHECK_THROWS(resolve_user("alice:4294967295", {}, {layer.path()}));
}

}  // namespace
}  // namespace skep::containerd
