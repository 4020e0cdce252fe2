// Tests that volume-local mounts once, unmounts, rediscovers mounts, and never deletes through one.
//
// The test runs in a private mount namespace, so its mounts are invisible outside and vanish on
// exit. Skipped with a message unless run as root. A second host on the same folders simulates a
// driver restart.
// SPDX-License-Identifier: Apache-2.0
#include <dlfcn.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "skep/cpp/fields.hpp"
#include "tests/unit/runner.hpp"
#include "tests/unit/sdk/fake_host.hpp"
#include "tests/unit/skip.hpp"

namespace skep::sdk::test {
namespace {

namespace fs = std::filesystem;
using Names = std::vector<std::string>;

const skep_plugin& plugin() {
  static void* const library = dlopen(SKEP_TEST_VOLUME_LOCAL, RTLD_NOW | RTLD_LOCAL);
  if (library == nullptr) throw std::runtime_error(dlerror());
  const auto query =
      reinterpret_cast<const skep_plugin* (*)()>(dlsym(library, "skep_plugin_query"));
  return *query();
}

// A temporary folder on a private tmpfs, which vanishes with the namespace.
struct Ground {
  Ground() {
    std::string pattern = fs::temp_directory_path() / "skep-mounts-XXXXXX";
    REQUIRE(mkdtemp(pattern.data()) != nullptr);
    path = fs::canonical(pattern);
    REQUIRE(mount("tmpfs", path.c_str(), "tmpfs", 0, nullptr) == 0);
    fs::create_directories(data());
    fs::create_directories(device());
    std::ofstream(device() + "/precious") << "data";
  }
  ~Ground() {
    umount2(path.c_str(), MNT_DETACH);
    fs::remove_all(path);
  }
  Ground(const Ground&) = delete;
  Ground& operator=(const Ground&) = delete;

  std::string data() const { return path + "/data"; }
  std::string device() const { return path + "/device"; }
  std::string path;
};

struct Volumes : FakeHost {
  explicit Volumes(const Ground& ground) : FakeHost(plugin().create), folder(ground.data()) {
    REQUIRE(configure(json::object(), ground.data()).status == SKEP_OK);
  }
  Outcome create(const TextMap& options) {
    return volume(&skep_volume_1::create, {{"volume", "v"}, {"options", options}});
  }
  Outcome publish(const std::string& holder, const Names& others = {}) {
    return volume(&skep_volume_1::publish,
                  {{"volume", "v"}, {"holder", holder}, {"holders", others}});
  }
  Outcome unpublish(const std::string& holder, const Names& others = {}) {
    return volume(&skep_volume_1::unpublish,
                  {{"volume", "v"}, {"holder", holder}, {"holders", others}});
  }
  Outcome remove() { return volume(&skep_volume_1::remove, {{"volume", "v"}}); }
  Outcome restore(const Names& holders) {
    const Outcome outcome =
        base(&skep_base_1::restore, {{"id", "v"}, {"handle", {}}, {"holders", holders}});
    REQUIRE(base(&skep_base_1::restore_done, {{"ids", {"v"}}}).status == SKEP_OK);
    return outcome;
  }
  std::string path() const { return folder + "/volumes/v/_data"; }
  Names told() {
    Names paths;
    const Outcome outcome = volume(&skep_volume_1::mounts);
    for (const json& one : outcome.reply.at("mounts")) paths.push_back(one.at("path"));
    return paths;
  }

  std::string folder;
};

// The number of mounts at `path`.
long mounted(const std::string& path) {
  std::ifstream table("/proc/self/mountinfo");
  long count = 0;
  for (std::string line; std::getline(table, line);) {
    std::istringstream fields(line);
    std::string word;
    for (int i = 0; i < 5; ++i) fields >> word;
    count += word == path ? 1 : 0;
  }
  return count;
}

const TextMap tmpfs = {{"type", "tmpfs"}, {"device", "tmpfs"}, {"o", "size=64k"}};

TextMap bind(const Ground& ground, const std::string& flags = "bind") {
  return {{"type", "none"}, {"device", ground.device()}, {"o", flags}};
}

// A started driver. `host.emplace(ground)` restarts it.
struct WithVolumes {
  const Ground ground;
  std::optional<Volumes> host{std::in_place, ground};
};

}  // namespace

TEST_CASE("the root of the volumes is closed to other users, also if it existed before") {
  const Ground ground;
  const std::string root = ground.data() + "/volumes";
  REQUIRE(Volumes(ground).create({}).status == SKEP_OK);
  CHECK(fs::status(root).permissions() == fs::perms::owner_all);
  fs::permissions(root, fs::perms(0755));
  const Volumes restarted(ground);
  CHECK(fs::status(root).permissions() == fs::perms::owner_all);
}

TEST_CASE("a root that holds other files or belongs to another user is refused") {
  const Ground ground;
  fs::permissions(ground.device(), fs::perms(0755));
  REQUIRE(chown(ground.data().c_str(), 1, 1) == 0);
  for (const std::string& root : {ground.device(), ground.data()}) {
    FakeHost host(plugin().create);
    CHECK(host.configure({{"root", root}}, ground.path).status == SKEP_E_INVALID);
  }
  CHECK(fs::status(ground.device()).permissions() == fs::perms(0755));
}

TEST_CASE_METHOD(WithVolumes,
                 "a tmpfs is mounted for the first holder, once, and unmounted after the last") {
  REQUIRE(host->create(tmpfs).status == SKEP_OK);
  CHECK(mounted(host->path()) == 0);
  CHECK(host->publish("a").reply.at("path") == host->path());
  CHECK(host->publish("b", {"a"}).status == SKEP_OK);
  CHECK(host->publish("b", {"a"}).status == SKEP_OK);
  CHECK(mounted(host->path()) == 1);
  CHECK(host->told() == Names{host->path()});
  // The size option is enforced.
  std::ofstream file(host->path() + "/file");
  file << std::string(1 << 20, 'x') << std::flush;
  CHECK_FALSE(file);
  file.close();
  CHECK(host->unpublish("a", {"b"}).status == SKEP_OK);
  CHECK(mounted(host->path()) == 1);
  CHECK(host->unpublish("b").status == SKEP_OK);
  CHECK(mounted(host->path()) == 0);
  CHECK(host->told().empty());
  CHECK(host->volume(&skep_volume_1::usage, {{"volume", "v"}}).reply.at("used_bytes") == 0);
  CHECK(host->remove().status == SKEP_OK);
}

TEST_CASE_METHOD(WithVolumes,
                 "a bound folder outlives its volume, even one that was still mounted") {
  REQUIRE(host->create(bind(ground, "bind,ro")).status == SKEP_OK);
  CHECK(host->volume(&skep_volume_1::usage, {{"volume", "v"}}).status == SKEP_E_UNAVAILABLE);
  REQUIRE(host->publish("a").status == SKEP_OK);
  CHECK(fs::exists(host->path() + "/precious"));
  CHECK(open((host->path() + "/new").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600) == -1);
  CHECK(errno == EROFS);
  CHECK(host->remove().status == SKEP_E_BUSY);
  // The driver restarts with no holders restored.
  host.emplace(ground);
  CHECK(mounted(host->path()) == 1);
  CHECK(host->remove().status == SKEP_OK);
  CHECK(mounted(host->path()) == 0);
  CHECK(fs::exists(ground.device() + "/precious"));
  CHECK_FALSE(fs::exists(ground.data() + "/volumes/v"));
}

TEST_CASE_METHOD(WithVolumes, "a busy mount without holders does not block the rest of a restart") {
  REQUIRE(host->create(tmpfs).status == SKEP_OK);
  REQUIRE(host->publish("a").status == SKEP_OK);
  const std::string left = ground.data() + "/volumes/.new-w";
  fs::create_directory(left);
  const int used = open((host->path() + "/file").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
  REQUIRE(used >= 0);
  host.emplace(ground);
  CHECK(host->base(&skep_base_1::restore_done, {{"ids", json::array()}}).status == SKEP_OK);
  CHECK(mounted(host->path()) == 1);
  CHECK_FALSE(fs::exists(left));
  REQUIRE_FALSE(host->lines.empty());
  CHECK(host->lines.at(1).find("volume v stays mounted: ") != std::string::npos);
  close(used);
  CHECK(host->base(&skep_base_1::restore_done, {{"ids", json::array()}}).status == SKEP_OK);
  CHECK(mounted(host->path()) == 0);
}

TEST_CASE_METHOD(WithVolumes, "deletion never crosses a mount and does not delay startup") {
  REQUIRE(host->create({}).status == SKEP_OK);
  const std::string old = ground.data() + "/volumes/.old-1-w";
  fs::create_directories(old + "/_data/deep");
  REQUIRE(mount(ground.device().c_str(), (old + "/_data").c_str(), nullptr, MS_BIND, nullptr) == 0);
  const int used = open((old + "/_data").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  host.emplace(ground);
  REQUIRE(host->restore({}).status == SKEP_OK);
  // The mount is busy, so it stays, but nothing waits for it.
  CHECK(host->remove().status == SKEP_OK);
  const auto gone = [](const std::string& path) {
    for (int i = 0; i < 6000 && fs::exists(path); ++i) usleep(10'000);
    return !fs::exists(path);
  };
  CHECK(gone(ground.data() + "/volumes/.old-1-v"));
  CHECK(mounted(old + "/_data") == 1);
  close(used);
  host.emplace(ground);
  REQUIRE(host->restore({}).status == SKEP_E_NOTFOUND);
  CHECK(gone(old));
  CHECK(fs::exists(ground.device() + "/precious"));
}

TEST_CASE_METHOD(
    WithVolumes,
    "a bind that a killed driver left without its flags gets them with the next publish") {
  REQUIRE(host->create(bind(ground, "bind,ro")).status == SKEP_OK);
  REQUIRE(mount(ground.device().c_str(), host->path().c_str(), nullptr, MS_BIND, nullptr) == 0);
  REQUIRE(host->publish("a").status == SKEP_OK);
  CHECK(mounted(host->path()) == 1);
  CHECK(open((host->path() + "/new").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600) == -1);
  CHECK(errno == EROFS);
  CHECK(host->publish("b", {"a"}).status == SKEP_OK);
  CHECK(host->unpublish("b", {"a"}).status == SKEP_OK);
  CHECK(host->unpublish("a").status == SKEP_OK);
  CHECK(mounted(host->path()) == 0);
}

TEST_CASE_METHOD(WithVolumes,
                 "after a restart a mount is found, kept while held, and not mounted twice") {
  REQUIRE(host->create(tmpfs).status == SKEP_OK);
  REQUIRE(host->publish("a").status == SKEP_OK);
  std::ofstream(host->path() + "/file") << "kept";

  host.emplace(ground);
  CHECK(host->restore({"a"}).status == SKEP_OK);
  CHECK(host->publish("a").status == SKEP_OK);
  CHECK(host->publish("b", {"a"}).status == SKEP_OK);
  CHECK(mounted(host->path()) == 1);
  CHECK(fs::exists(host->path() + "/file"));
  CHECK(host->remove().status == SKEP_E_BUSY);

  host.emplace(ground);
  CHECK(host->restore({}).status == SKEP_OK);
  CHECK(mounted(host->path()) == 0);
}

TEST_CASE_METHOD(WithVolumes,
                 "the last unpublish reports busy while a file is open, and can be retried") {
  REQUIRE(host->create(tmpfs).status == SKEP_OK);
  REQUIRE(host->publish("a").status == SKEP_OK);
  const int file = open((host->path() + "/f").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
  REQUIRE(file >= 0);
  CHECK(host->unpublish("a").status == SKEP_E_BUSY);
  CHECK(host->remove().status == SKEP_E_BUSY);
  close(file);
  CHECK(host->unpublish("a").status == SKEP_OK);
  CHECK(host->remove().status == SKEP_OK);
}

TEST_CASE_METHOD(WithVolumes, "a failed mount reports the reason and leaves nothing mounted") {
  const auto refusal = [&](const TextMap& options) {
    REQUIRE(host->create(options).status == SKEP_OK);
    const Outcome outcome = host->publish("a");
    CHECK(mounted(host->path()) == 0);
    CHECK(host->remove().status == SKEP_OK);
    return outcome;
  };
  CHECK(refusal({{"type", "nosuchfs"}, {"device", "x"}}).error ==
        "mounting x as nosuchfs: the kernel has no file system of this type");
  CHECK(refusal({{"type", "tmpfs"}, {"device", "tmpfs"}, {"o", "nosuchoption"}}).status ==
        SKEP_E_INVALID);
  const Outcome gone = refusal({{"type", "none"}, {"device", "/no/such/folder"}, {"o", "bind"}});
  CHECK(gone.status == SKEP_E_PRECONDITION);
  CHECK(gone.error == "mounting /no/such/folder as none: No such file or directory");
}

TEST_CASE("submounts of a bound folder survive unmounting the volume") {
  const Ground ground;
  const std::string below = ground.device() + "/below";
  fs::create_directories(below);
  REQUIRE(mount(nullptr, ground.path.c_str(), nullptr, MS_SHARED | MS_REC, nullptr) == 0);
  REQUIRE(mount("tmpfs", below.c_str(), "tmpfs", 0, nullptr) == 0);
  Volumes host(ground);
  REQUIRE(host.create(bind(ground, "rbind")).status == SKEP_OK);
  REQUIRE(host.publish("a").status == SKEP_OK);
  CHECK(mounted(host.path() + "/below") == 1);
  CHECK(host.unpublish("a").status == SKEP_OK);
  CHECK(mounted(host.path()) == 0);
  CHECK(mounted(below) == 1);
}

TEST_CASE("a limit that the file system can't enforce is rejected, not ignored") {
  const Ground ground;  // a tmpfs: it has no project quotas
  Volumes host(ground);
  const Outcome size = host.create({{"size", "1m"}});
  CHECK(size.status == SKEP_E_INVALID);
  CHECK_THAT(size.error, Catch::StartsWith("\"options.size\": the file system of ") &&
                             Catch::Contains("no project quota"));
  const json capacity = {{"volume", "v"}, {"capacity_bytes", 1 << 20}};
  CHECK(host.volume(&skep_volume_1::create, capacity).status == SKEP_E_INVALID);
  CHECK_FALSE(fs::exists(ground.data() + "/volumes/v"));
}

TEST_CASE("a folder's limit is enforced if the kernel has project quotas") {
  const Ground ground;
  const std::string image = ground.path + "/image";
  const std::string made = "truncate -s 32M " + image + " && mkfs.ext4 -q -O project,quota " +
                           "-E quotatype=prjquota " + image + " && mount -o loop,prjquota " +
                           image + " " + ground.data() + " 2>/dev/null";
  if (std::system(made.c_str()) != 0) {
    skep::testing::skip("no ext4 with project quotas can be mounted here");
  }
  Volumes host(ground);
  const auto created = host.create({{"size", "1m"}});
  CHECK(created.error.empty());
  CHECK(created.reply.at("capacity_bytes") == 1 << 20);
  std::ofstream file(host.path() + "/file");
  file << std::string(2 << 20, 'x') << std::flush;
  CHECK_FALSE(file);
  file.close();
  CHECK(host.remove().status == SKEP_OK);
  CHECK(host.create({{"size", "2m"}}).status == SKEP_OK);
  CHECK(umount2(ground.data().c_str(), MNT_DETACH) == 0);
}

}  // namespace skep::sdk::test

int main(int count, char** arguments) {
  if (unshare(CLONE_NEWNS) != 0 ||
      mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
    skep::testing::skip("mounting needs root");
  }
  return skep::test::run_tests(count, arguments);
}
