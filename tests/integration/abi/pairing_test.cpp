// Tests old and new drivers on this host, which is built twice: for the current and the next minor
// version.
//
// The two programs cover eight pairings: {C, C++} x {old, new} driver x {old, new} host. Each must
// load and run the operations that both sides know; the rest must report "unimplemented". The old
// host rejects a driver that requires the new host before running any of its code. Each host is
// tested in-process and with its helper program.
// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>

#include <algorithm>
#include <catch2/catch.hpp>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "lib/host/helper.hpp"
#include "lib/host/instance.hpp"
#include "tests/unit/plugin_host/helper_driver.hpp"
#include "tests/unit/plugin_host/listener.hpp"
#include "tests/unit/skip.hpp"
#include "tests/unit/temporary_folder.hpp"

static_assert(SKEP_ABI_MINOR == SKEP_TEST_HOST_MINOR,
              "this program has the headers it is named for");

namespace {

using nlohmann::json;
using skep::ErrorKind;
using skep::Result;
using skep::host::CheckedFile;
using skep::host::find_operation;
using skep::host::Instance;
using skep::host::Operation;
using skep::host::PluginIdentity;
using skep::test::End;
using skep::test::fake_plugin;
using skep::test::HelperDriver;
using skep::test::Recorder;

constexpr bool kHostIsNew = SKEP_TEST_HOST_MINOR == 2;

// A driver in this process or in a helper process.
class Loaded {
 public:
  virtual ~Loaded() = default;
  virtual End call(const Operation& operation, const std::string& request) = 0;
  virtual bool has(const Operation& operation) = 0;

  End call(const char* interface, const char* name, const json& request) {
    const Operation* operation = find_operation(interface, name);
    if (operation == nullptr) FAIL("this host knows no " << interface << " " << name);
    return call(*operation, request.dump());
  }
  json reply(const char* interface, const char* name, const json& request) {
    const End end = call(interface, name, request);
    INFO(interface << " " << name << ": " << end.error);
    REQUIRE(end.status == SKEP_OK);
    return json::parse(end.reply);
  }
};

Result<std::unique_ptr<Instance>> load(const std::string& path, Recorder& recorder) {
  SKEP_TRY_ASSIGN(CheckedFile file, CheckedFile::open(path, std::nullopt));
  SKEP_TRY_ASSIGN(PluginIdentity identity, skep::host::read_note(file));
  return Instance::load(std::move(file), std::move(identity), recorder);
}

class InProcess final : public Loaded {
 public:
  explicit InProcess(const std::string& plugin) {
    auto made = load(fake_plugin(plugin), *recorder_);
    if (!made) FAIL(made.error().message);
    instance_ = std::move(*made);
  }
  using Loaded::call;
  End call(const Operation& operation, const std::string& request) override {
    instance_->call(operation, ++number_, request);
    return recorder_->ends(number_).at(number_ - 1);
  }
  bool has(const Operation& operation) override { return instance_->has(operation); }

 private:
  Recorder* recorder_ = new Recorder;  // Instance needs it forever
  std::unique_ptr<Instance> instance_;
  uint64_t number_ = 0;
};

class OutOfProcess final : public Loaded {
 public:
  explicit OutOfProcess(const std::string& plugin) : driver_(plugin) { driver_.until_ready(); }
  using Loaded::call;
  End call(const Operation& operation, const std::string& request) override {
    return driver_.end_of(driver_.begin(operation, request));
  }
  bool has(const Operation& operation) override {
    return std::any_of(driver_.present.begin(), driver_.present.end(),
                       [&](const Operation* there) { return *there == operation; });
  }

 private:
  HelperDriver driver_;
};

std::unique_ptr<Loaded> start(const std::string& plugin, bool in_helper) {
  if (in_helper) return std::make_unique<OutOfProcess>(plugin);
  return std::make_unique<InProcess>(plugin);
}

// The operations of both minor versions.
void do_common_operations(Loaded& driver) {
  driver.reply(SKEP_BASE_1, "configure",
               {{"config", json::object()},
                {"run_dir", "/run"},
                {"data_dir", "/var"},
                {"plugin_dir", "/"},
                {"node", "n"}});
  CHECK(driver.reply(SKEP_BASE_1, "probe", json::object()).at("state") == "ready");
  CHECK(driver.reply(SKEP_BASE_1, "restore_done", {{"ids", json::array()}}) == json::object());
  const json volume = {{"volume", "data"}};
  CHECK(driver.reply(SKEP_VOLUME_1, "create", volume).at("handle").at("version") == 1);
  CHECK(driver.reply(SKEP_VOLUME_1, "get", volume).at("volume") == "data");
  const json holder = {{"volume", "data"}, {"holder", "c"}, {"holders", json::array()}};
  CHECK(driver.reply(SKEP_VOLUME_1, "publish", holder).at("path") == "/srv/data");
  CHECK(driver.reply(SKEP_VOLUME_1, "unpublish", holder) == json::object());
  CHECK(driver.reply(SKEP_VOLUME_1, "remove", volume) == json::object());
  // This operation is optional, and none of the test drivers has it.
  CHECK(driver.call(SKEP_VOLUME_1, "stage", volume).status == SKEP_E_UNIMPLEMENTED);
}

// The functions that the next minor version appends to the driver's and host's tables.
void check_what_was_added(Loaded& driver, bool driver_is_new) {
  const json seen = driver.reply(SKEP_BASE_1, "capabilities", json::object());
  CHECK(seen.at("host_minor") == SKEP_TEST_HOST_MINOR);
  CHECK(seen.at("host_added") == (driver_is_new && kHostIsNew ? 42 : -1));
  for (const char* interface : {SKEP_BASE_1, SKEP_VOLUME_1}) {
    INFO(interface);
    if (!kHostIsNew) {
      CHECK(find_operation(interface, "added") == nullptr);
    } else if (driver_is_new) {
      CHECK(driver.has(*find_operation(interface, "added")));
      CHECK_FALSE(driver.reply(interface, "added", json::object()).at("added").empty());
    } else {
      CHECK_FALSE(driver.has(*find_operation(interface, "added")));
      const End end = driver.call(interface, "added", json::object());
      CHECK(end.status == SKEP_E_UNIMPLEMENTED);
      CHECK(end.error == "driver old-and-new lacks the operation added");
    }
  }
}

// A file that exists once any driver code has run.
class Marker {
 public:
  Marker()
      : path_(std::filesystem::temp_directory_path() / ("abi-marker-" + std::to_string(getpid()))) {
    setenv("SKEP_TEST_MARKER", path_.c_str(), 1);
  }
  ~Marker() {
    unsetenv("SKEP_TEST_MARKER");
    std::filesystem::remove(path_);
  }
  bool is_there() const { return std::filesystem::exists(path_); }

 private:
  std::filesystem::path path_;
};

// The test's temporary folder.
class Folder : public skep::testing::TemporaryFolder {
 public:
  Folder() {
    for (const char* part : {"run", "data"}) std::filesystem::create_directories(file(part));
  }
  std::string operator/(const char* part) const { return file(part); }
};

// Runs a volume's lifecycle on any volume driver.
void run_volume_lifecycle(Loaded& driver) {
  const Folder folder;
  driver.reply(SKEP_BASE_1, "configure",
               {{"config", json::object()},
                {"run_dir", folder / "run"},
                {"data_dir", folder / "data"},
                {"plugin_dir", "/"},
                {"node", "n"}});
  CHECK(driver.reply(SKEP_BASE_1, "probe", json::object()).at("state") == "ready");
  driver.reply(SKEP_BASE_1, "restore_done", {{"ids", json::array()}});
  const json volume = {{"volume", "data"}};
  const json made = driver.reply(SKEP_VOLUME_1, "create", volume);
  CHECK(driver.reply(SKEP_VOLUME_1, "get", volume).at("handle") == made.at("handle"));
  const json holder = {{"volume", "data"}, {"holder", "c"}, {"holders", json::array()}};
  const std::string path = driver.reply(SKEP_VOLUME_1, "publish", holder).at("path");
  CHECK(std::filesystem::is_directory(path));
  CHECK(driver.call(SKEP_VOLUME_1, "remove", volume).status == SKEP_E_BUSY);
  driver.reply(SKEP_VOLUME_1, "unpublish", holder);
  driver.reply(SKEP_VOLUME_1, "remove", volume);
  CHECK(driver.call(SKEP_VOLUME_1, "get", volume).status == SKEP_E_NOTFOUND);
  CHECK_FALSE(std::filesystem::exists(path));
}

}  // namespace

TEST_CASE("old and new drivers in C and C++ run the operations that both sides know") {
  const bool in_helper = GENERATE(false, true);
  const std::string language = GENERATE("c", "cpp");
  const bool is_new = GENERATE(false, true);
  const std::string plugin = "old-and-new-" + language + (is_new ? "-1" : "-0");
  INFO(plugin << (in_helper ? " in a process of its own" : " in this process"));
  const auto driver = start(plugin, in_helper);
  do_common_operations(*driver);
  check_what_was_added(*driver, is_new);
}

TEST_CASE("an older host rejects a driver that needs the next host without running its code") {
  const std::string language = GENERATE("c", "cpp");
  const std::string plugin = "old-and-new-" + language + "-1-needed";
  INFO(plugin);
  const Marker marker;
  const auto loaded = load(fake_plugin(plugin), *new Recorder);
  if (kHostIsNew) {
    CHECK(loaded.has_value());
    CHECK(marker.is_there());
    return;
  }
  REQUIRE_FALSE(loaded);
  CHECK(loaded.error().kind == ErrorKind::precondition);
  CHECK(loaded.error().message == "host_too_old: " + fake_plugin(plugin) +
                                      " needs plugin ABI 1.2, this host has 1.1; update skep");
  CHECK_FALSE(marker.is_there());
}

TEST_CASE("the helper also rejects the driver if the host missed the note") {
  const std::string language = GENERATE("c", "cpp");
  const std::string plugin = "old-and-new-" + language + "-1-needed";
  INFO(plugin);
  const Marker marker;
  if (kHostIsNew) {
    const auto driver = start(plugin, true);
    do_common_operations(*driver);
    CHECK(marker.is_there());
    return;
  }
  const PluginIdentity identity = {1, 2, 2, "old-and-new", "1.0", {"skep.volume/1"}};
  HelperDriver driver(plugin, identity);
  CHECK(driver.how_lost() == "exited with code 0");
  REQUIRE(driver.refusal);
  CHECK_THAT(driver.refusal->message, Catch::StartsWith("host_too_old: "));
  CHECK_FALSE(marker.is_there());
}

TEST_CASE("driver binaries from earlier releases work on this host") {
#ifndef __x86_64__
  skep::testing::skip("the released drivers are for x86-64");
#endif
  const bool in_helper = GENERATE(false, true);
  size_t count = 0;
  for (const auto& release : std::filesystem::directory_iterator(SKEP_TEST_RELEASED)) {
    if (!release.is_directory()) continue;
    for (const auto& file : std::filesystem::directory_iterator(release)) {
      const std::string plugin = file.path().string();
      INFO(plugin << (in_helper ? " in a process of its own" : " in this process"));
      run_volume_lifecycle(*start(plugin, in_helper));
      ++count;
    }
  }
  CHECK(count >= 1);
}
