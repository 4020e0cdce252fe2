// Tests populating a volume from an image: once, completely, without depending on others, and after
// an interruption.
//
// Note that this program overrides the C library's readdir for all its code. Tests can make it
// fail, which no available file system does.
// SPDX-License-Identifier: Apache-2.0
#include "runtime-containerd/populate.hpp"

#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <atomic>
#include <catch2/catch.hpp>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <skep/cpp/driver.hpp>
#include <thread>
#include <vector>

#include "lib/archive/sandbox.hpp"
#include "runtime-containerd/populate_record.hpp"
#include "tests/unit/skip.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace {
std::atomic<bool> readdir_fails = false;
}  // namespace

extern "C" dirent* readdir(DIR* list) {
  static const auto real = reinterpret_cast<dirent* (*)(DIR*)>(dlsym(RTLD_NEXT, "readdir"));
  if (!readdir_fails) return real(list);
  errno = EIO;
  return nullptr;
}

namespace skep::containerd {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

// An image of two layers with /srv/site, and an empty volume.
class Image {
 public:
  Image() {
    skep::testing::need_root();  // to mount
    for (const char* name : {"upper", "lower", "volume", "outside"}) fs::create_directory(at(name));
    fs::create_directories(at("lower/srv/site/deep"));
    fs::create_directories(at("upper/srv/site"));
    write("lower/srv/site/page", "old");
    write("lower/srv/site/deep/file", "deep");
    write("upper/srv/site/page", "new");
    fs::create_hard_link(at("lower/srv/site/deep/file"), at("lower/srv/site/deep/same"));
    fs::create_symlink("/etc/passwd", at("lower/srv/site/link"));
    fs::create_directory_symlink("/srv/site", at("lower/alias"));
    REQUIRE(chown(at("upper/srv/site/page").c_str(), 33, 34) == 0);
    for (const char* layer : {"lower", "upper"}) {
      REQUIRE(chown(at(std::string(layer) + "/srv/site").c_str(), 33, 33) == 0);
      REQUIRE(chmod(at(std::string(layer) + "/srv/site").c_str(), 0750) == 0);
    }
  }

  fs::path at(const std::string& name) const { return folder_.file(name); }
  void write(const std::string& name, const std::string& text) const {
    std::ofstream(at(name)) << text;
  }
  std::string read(const std::string& name) const {
    std::ifstream file(at(name));
    return {std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
  }
  size_t entries(const std::string& name = "volume") const {
    return static_cast<size_t>(
        std::distance(fs::directory_iterator(at(name)), fs::directory_iterator()));
  }
  Filling filling(const std::string& target = "/srv/site") const {
    Filling filling;
    filling.folder = at("volume").string();
    filling.target = target;
    filling.layers = {at("upper"), at("lower")};
    filling.state = at("state");
    filling.check = [] {};
    filling.program = SKEP_TEST_ARCHIVE;
    return filling;
  }
  void fill(const std::string& target = "/srv/site") const { populate(filling(target)); }
  // Requires: the staging folder is all that the volume has.
  fs::path staging() const { return *fs::directory_iterator(at("volume")); }
  // Simulates a crash's leftovers: our staging folder in the volume, and its record.
  void leave_half(const std::string& stage) const {
    fs::create_directories(at("state"));
    write("state/.skep-1234." + stage, at("volume").string());
    fs::create_directory(at("volume/.skep-1234"));
    REQUIRE(chown(at("volume/.skep-1234").c_str(), 33, 33) == 0);
    REQUIRE(chmod(at("volume/.skep-1234").c_str(), 0750) == 0);
  }
  struct stat status(const std::string& name) const {
    struct stat found {};
    REQUIRE(lstat(at(name).c_str(), &found) == 0);
    return found;
  }
  void check_nothing_owed() const {
    REQUIRE(entries("state") == 1);  // only the lock file
    CHECK(fs::is_empty(at("state/locks")));
  }
  void check_whole() const {
    CHECK(entries() == 3);
    CHECK(read("volume/page") == "new");
    CHECK(read("volume/deep/file") == "deep");
    CHECK(status("volume/page").st_uid == 33);
    CHECK(status("volume/page").st_gid == 34);
    CHECK(status("volume/deep/file").st_nlink == 2);
    CHECK(fs::read_symlink(at("volume/link")) == "/etc/passwd");
    CHECK(status("volume").st_uid == 33);
    CHECK((status("volume").st_mode & 07777) == 0750);
    check_nothing_owed();  // and the program's mounts were never seen here
  }

 private:
  skep::testing::TemporaryFolder folder_;
};

sdk::Failure failure_of(const Filling& filling) {
  try {
    populate(filling);
  } catch (const sdk::Failure& failure) {
    return failure;
  }
  return sdk::Failure(SKEP_OK, "it was filled");
}

// Halts the copy where it opens a file of the image, by holding a lease on that file.
class Gate {
 public:
  explicit Gate(const Image& image, const std::string& name = "upper/srv/site/page")
      : file_(::open(image.at(name).c_str(), O_RDONLY | O_CLOEXEC)) {
    std::signal(SIGIO, SIG_IGN);  // the kernel's request to give the lease up
    REQUIRE(fcntl(file_.get(), F_SETLEASE, F_WRLCK) == 0);
  }
  bool is_reached() const { return file_ && fcntl(file_.get(), F_GETLEASE) != F_WRLCK; }
  void wait() const {
    const auto limit = std::chrono::steady_clock::now() + 20s;
    while (!is_reached() && std::chrono::steady_clock::now() < limit)
      std::this_thread::sleep_for(1ms);
    CHECK(is_reached());
  }
  void open() { file_.reset(); }

 private:
  Descriptor file_;
};

// Populates the volume, and lets `container` act just before the file `name` is copied.
sdk::Failure fill_beside(const Image& image, const std::string& name,
                         const std::function<void()>& container) {
  Gate gate(image, name);
  bool acted = false;
  Filling filling = image.filling();
  filling.check = [&] {
    if (!gate.is_reached()) return;
    container();
    acted = true;
    gate.open();
  };
  const sdk::Failure failure = failure_of(filling);
  CHECK(acted);
  return failure;
}

TEST_CASE("holes, attributes and special files of the image are kept") {
  const Image image;
  const fs::path page = image.at("upper/srv/site/page");
  fs::resize_file(page, 8 << 20);
  REQUIRE(setxattr(page.c_str(), "trusted.note", "x", 1, 0) == 0);
  REQUIRE(chmod(page.c_str(), 04711) == 0);
  REQUIRE(mknod(image.at("upper/srv/site/null").c_str(), S_IFCHR | 0600, makedev(1, 3)) == 0);
  image.fill();
  CHECK(image.status("volume/page").st_size == 8 << 20);
  CHECK(image.status("volume/page").st_blocks * S_BLKSIZE < 1 << 20);
  CHECK(image.status("volume/page").st_mode == (S_IFREG | 04711));
  CHECK((fs::last_write_time(image.at("volume/page")) == fs::last_write_time(page)));
  CHECK(getxattr(image.at("volume/page").c_str(), "trusted.note", nullptr, 0) == 1);
  CHECK(image.status("volume/null").st_rdev == makedev(1, 3));
}

TEST_CASE("an empty volume gets an exact copy of the image's folder") {
  const Image image;
  image.fill();
  image.check_whole();
}

TEST_CASE("a volume that holds anything is left alone") {
  const Image image;
  image.write("volume/mine", "mine");
  image.fill();
  CHECK(image.entries() == 1);
  image.fill();
  CHECK(image.entries() == 1);
}

TEST_CASE("another node's unfinished copy neither keeps a shared volume empty nor is touched") {
  const Image image;
  const fs::path foreign = image.at("volume/.skep-" + std::string(32, 'a'));
  fs::create_directory(foreign);
  image.fill();
  CHECK(fs::remove(foreign));
  image.check_whole();
}

TEST_CASE("a container's lock on its volume blocks nothing") {
  const Image image;
  const int held = open(image.at("volume").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  REQUIRE(flock(held, LOCK_EX) == 0);
  alarm(20);  // regression: populate() hung forever
  SECTION("on an empty one") {
    image.fill();
    image.check_whole();
  }
  SECTION("on one that is in use") {
    image.write("volume/mine", "mine");
    image.fill();
    CHECK(image.entries() == 1);
  }
  alarm(0);
  close(held);
}

TEST_CASE("the copy works whichever descriptors are free") {
  for (int lowest = 3; lowest < 13; ++lowest) {
    const Image image;
    std::vector<int> taken;
    while (taken.empty() || taken.back() < lowest - 1) {
      taken.push_back(open("/dev/null", O_RDONLY | O_CLOEXEC));
    }
    const sdk::Failure failure = failure_of(image.filling());
    for (const int descriptor : taken) close(descriptor);
    INFO(failure.what());
    image.check_whole();
  }
}

TEST_CASE("a folder that can't be read is an error, and not an empty folder") {
  const Image image;
  image.write("volume/page", "mine");
  readdir_fails = true;
  const sdk::Failure failure = failure_of(image.filling());
  readdir_fails = false;
  CHECK(failure.code() == SKEP_E_INTERNAL);
  CHECK(std::string(failure.what()) ==
        "filling the empty volume: reading its folder: Input/output error");
  CHECK(image.entries() == 1);
  CHECK(image.read("volume/page") == "mine");
}

TEST_CASE("anything a container puts in its volume is treated as its data") {
  const Image image;
  for (const std::string name : {".skep-populate", ".skep-populated", ".skep-1234"}) {
    SECTION("a folder " + name) {
      fs::create_directory(image.at("volume/" + name));
      image.write("volume/" + name + "/page", "planted");
      image.write("volume/page", "mine");
      image.fill();
      CHECK(image.entries() == 2);
      CHECK(image.read("volume/page") == "mine");
      CHECK(image.read("volume/" + name + "/page") == "planted");
    }
    SECTION("a file " + name) {
      image.write("volume/" + name, "planted");
      image.fill();
      CHECK(image.entries() == 1);
    }
  }
}

TEST_CASE("a copy interrupted at any stage is restarted or finished") {
  const Image image;
  SECTION("half copied") {
    image.leave_half("gathering");
    image.write("volume/.skep-1234/page", "ha");
  }
  SECTION("not even begun") {
    image.leave_half("gathering");
    fs::remove(image.at("volume/.skep-1234"));
  }
  SECTION("half moved") {
    image.fill();
    image.leave_half("moving");
    fs::rename(image.at("volume/deep"), image.at("volume/.skep-1234/deep"));
  }
  SECTION("moved, with the record left over") {
    image.fill();
    image.leave_half("moving");
    fs::remove(image.at("volume/.skep-1234"));
  }
  SECTION("moved, with the record left over, then recreated") {
    image.leave_half("moving");
    fs::remove(image.at("volume/.skep-1234"));
  }
  SECTION("killed while copying") {
    Gate gate(image);
    const pid_t driver = fork();
    if (driver == 0) _exit(failure_of(image.filling()).code());
    gate.wait();
    REQUIRE(kill(driver, SIGKILL) == 0);
    REQUIRE(waitpid(driver, nullptr, 0) == driver);
    CHECK(image.entries() == 1);
    alarm(20);  // the copier dies with its driver, freeing the lock
    const Descriptor volume(open(image.at("volume").c_str(), O_DIRECTORY | O_CLOEXEC));
    FillingRecords(image.at("state")).lock(volume.get(), [] {});
    alarm(0);
    gate.open();
  }
  image.fill();
  image.check_whole();
}

TEST_CASE("data written to the volume meanwhile is never touched") {
  const Image image;
  image.write("volume/page", "mine");
  SECTION("after a crash during the copy, only that data remains") {
    image.leave_half("gathering");
    image.write("volume/.skep-1234/deep", "ours");
    image.fill();
    CHECK(image.entries() == 1);
  }
  SECTION("after a crash during the move, that data wins") {
    image.leave_half("moving");
    image.write("volume/.skep-1234/page", "ours");
    image.write("volume/.skep-1234/other", "ours");
    image.fill();
    CHECK(image.entries() == 2);
    CHECK(image.read("volume/other") == "ours");
  }
  SECTION("during the copy, only that data remains") {
    fs::remove(image.at("volume/page"));
    const auto write = [&] { image.write("volume/page", "mine"); };
    CHECK(fill_beside(image, "upper/srv/site/page", write).code() == SKEP_OK);
    CHECK(image.entries() == 1);
  }
  CHECK(image.read("volume/page") == "mine");
  image.check_nothing_owed();
}

TEST_CASE("an abandoned copy stops at once, and the next one is complete") {
  const Image image;
  Filling filling = image.filling();
  Gate gate(image);
  filling.check = [&] {
    if (gate.is_reached()) throw sdk::Failure(SKEP_E_DEADLINE, "it is late");
  };
  const auto begun = std::chrono::steady_clock::now();
  const sdk::Failure failure = failure_of(filling);
  CHECK(std::chrono::steady_clock::now() - begun < 10s);
  CHECK(failure.code() == SKEP_E_DEADLINE);
  CHECK(std::string(failure.what()) == "it is late");
  CHECK(waitpid(-1, nullptr, WNOHANG | __WNOTHREAD) == -1);  // killed, and waited for
  gate.open();
  image.fill();
  image.check_whole();
}

TEST_CASE("a caller waits for a concurrent copy until it gives up") {
  const Image image;
  Gate gate(image);
  std::thread first([&] { image.fill(); });
  gate.wait();
  CHECK(image.entries() == 1);  // the first has begun
  Filling second = image.filling();
  second.check = [] { throw sdk::Failure(SKEP_E_CANCELLED, "gone"); };
  CHECK(std::string(failure_of(second).what()) == "gone");
  second.check = [&] { gate.open(); };
  second.program = "/no/such/program";  // it has nothing left to copy
  CHECK(std::string(failure_of(second).what()) == "it was filled");
  image.check_whole();
  first.join();
}

TEST_CASE("a caller also waits for a non-empty volume that may still be filling") {
  const Image image;
  image.write("volume/page", "new");  // the first copied file
  const Descriptor folder(open(image.at("volume").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  std::optional<Descriptor> lock(FillingRecords(image.at("state")).lock(folder.get(), [] {}));
  Filling second = image.filling();
  int looks = 0;
  second.check = [&] {
    if (++looks == 3) throw sdk::Failure(SKEP_E_CANCELLED, "gone");
  };
  CHECK(std::string(failure_of(second).what()) == "gone");
  lock.reset();
  image.fill();
  CHECK(image.entries() == 1);
}

TEST_CASE("without no-replace renames, the target is checked first") {
  const Image image;
  const auto folder = [&](const char* name) {
    fs::create_directory(image.at(name));
    return Descriptor(open(image.at(name).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  };
  const Descriptor from = folder("from");
  const Descriptor to = folder("to");
  for (const char* const name : {"from/a", "from/b", "to/b"}) image.write(name, name);
  constexpr unsigned kUnknownToAll = 1U << 30;  // EINVAL, as NFS answers to any flag
  for (const unsigned how : {unsigned{RENAME_NOREPLACE}, kUnknownToAll}) {
    CHECK(move_if_free(from.get(), to.get(), "a", how));
    CHECK_FALSE(move_if_free(from.get(), to.get(), "b", how));
    CHECK(image.read("to/a") == "from/a");
    CHECK(image.read("to/b") == "to/b");
    CHECK(image.read("from/b") == "from/b");
    fs::rename(image.at("to/a"), image.at("from/a"));
    CHECK_THROWS_AS(move_if_free(from.get(), to.get(), "c", how), sdk::Failure);
  }
}

TEST_CASE("a copy does not follow links planted by a container") {
  const Image image;
  REQUIRE(mkfifo(image.at("outside/fifo").c_str(), 0666) == 0);
  const Descriptor reader(
      open(image.at("outside/fifo").c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  const auto plant = [&] {
    fs::create_symlink(image.at("outside/fifo"), image.staging() / "page");
  };
  CHECK(fill_beside(image, "upper/srv/site/page", plant).code() == SKEP_OK);
  char byte = 0;
  CHECK(read(reader.get(), &byte, 1) == 0);  // nobody has written
  image.check_whole();
}

TEST_CASE("a copy never escapes the volume, whatever is in its way") {
  const Image image;
  for (const std::string way : {"", "/proc/1/root", "../../../../../../../.."}) {
    const sdk::Failure failure = fill_beside(image, "lower/srv/site/deep/file", [&] {
      fs::remove(image.staging() / "deep");
      fs::create_symlink(way + image.at("outside").string(), image.staging() / "deep");
    });
    CHECK_THAT(failure.what(), Catch::EndsWith("/deep: nothing is written through symlinks"));
    CHECK(image.entries("outside") == 0);
    CHECK(image.entries() == 0);
  }
}

TEST_CASE("in the copy's sandbox, even code that follows links reaches only the volume") {
  const Image image;
  const std::string outside = image.at("outside");
  fs::create_symlink(outside, image.at("volume/away"));
  fs::create_symlink("/proc/1/root" + outside, image.at("volume/far"));
  REQUIRE(mknod(image.at("volume/null").c_str(), S_IFCHR | 0666, makedev(1, 3)) == 0);
  const pid_t child = fork();
  if (child == 0) {
    dup2(creat(image.at("log").c_str(), 0600), STDERR_FILENO);
    closefrom(3);
    const auto volume = archiver::isolate(image.at("volume"), archiver::Access::write);
    if (!volume || !archiver::enter_sandbox(*volume)) _exit(1);
    std::ofstream opened("../../opened");  // ".." ends at the volume
    for (const char* path : {"away/a", "far/b", "../outside/c", "/../comm", "/2", "null", "mine"}) {
      if (std::ofstream(path)) opened << path << std::endl;
    }
    _exit(0);
  }
  REQUIRE(waitpid(child, nullptr, 0) == child);
  CHECK(image.read("volume/opened") == "mine\n");
  CHECK(image.entries("outside") == 0);
}

TEST_CASE("an image with many layers fills a volume") {
  const Image image;
  Filling filling = image.filling();
  const std::string common = "a-folder-" + std::string(60, 'x') + ",with:marks";
  for (int layer = 0; layer < 120; ++layer) {
    const std::string name = common + std::to_string(layer);
    fs::create_directories(image.at(name) / "srv");
    filling.layers.insert(filling.layers.begin() + 1, image.at(name));
  }
  populate(filling);
  image.check_whole();
}

TEST_CASE("a volume that is too small is reported and not left full") {
  const Image image;
  image.write("upper/srv/site/page", std::string(1 << 20, 'x'));
  sdk::Failure failure(SKEP_OK, "");
  std::thread([&] {  // with mounts of its own
    if (unshare(CLONE_NEWNS) != 0 ||
        mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 ||
        mount("tmpfs", image.at("volume").c_str(), "tmpfs", 0, "size=256k") != 0) {
      return;
    }
    failure = failure_of(image.filling());
    if (image.entries() != 0) failure = sdk::Failure(SKEP_E_INTERNAL, "something is left");
  })
      .join();
  INFO(failure.what());
  CHECK(failure.code() == SKEP_E_EXHAUSTED);
  image.check_nothing_owed();
}

TEST_CASE(
    "an image without the folder leaves the volume unchanged, and no link escapes the image") {
  const Image image;
  image.fill("/nothing/here");
  image.fill("/srv/site/page");
  CHECK(image.entries() == 0);
  fs::create_directory_symlink("/etc", image.at("lower/out"));
  image.fill("/out");
  CHECK(image.entries() == 0);  // the image has no /etc of its own
  image.fill("/alias");         // means the image's /srv/site
  image.check_whole();
}

TEST_CASE("an image of one layer fills a volume too") {
  const Image image;
  Filling filling = image.filling();
  filling.layers = {image.at("lower")};
  populate(filling);
  CHECK(image.read("volume/page") == "old");
}

TEST_CASE("a missing volume or a failed copy gives an error that names the volume") {
  const Image image;
  Filling filling = image.filling();
  filling.layers.push_back("/no/such/layer");
  CHECK(std::string(failure_of(filling).what()) ==
        "filling the empty volume: the image's layers: No such file or directory");
  filling.program = "/bin/false";
  CHECK_THAT(failure_of(filling).what(), Catch::EndsWith("volume: skep-archive was killed"));
  CHECK(image.entries() == 0);
  filling.folder = "/no/such/volume";
  const sdk::Failure failure = failure_of(filling);
  CHECK(failure.code() == SKEP_E_INTERNAL);
  CHECK(std::string(failure.what()) ==
        "filling the empty volume: /no/such/volume: No such file or directory");
}

}  // namespace
}  // namespace skep::containerd
