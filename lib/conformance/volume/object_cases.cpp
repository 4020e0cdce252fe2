// Conformance cases for managing volumes: removal, listing, rejected requests, and creation on a
// full disk.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>

#include "lib/conformance/volume/volume_kind.hpp"

namespace skep::conformance {
namespace {

constexpr Rule kRemoveRule{"volume.h remove",
                           "a held volume is BUSY and its holder named; an unknown one is success"};
constexpr Rule kListRule{"volume.h list",
                         "at most max volumes a page, and one that exists throughout a walk is "
                         "listed once"};
constexpr Rule kCreateRule{
    "volume.h create",
    "an option it does not know or a bad value is INVALID and named; no space is EXHAUSTED; on an "
    "error nothing is left"};
constexpr Rule kDetachRule{"volume.h detach", "force without fenced is PRECONDITION"};
constexpr Rule kUsageRule{"volume.h usage", "used_bytes counts what is in the volume"};

constexpr const char* kNeverListed = "a driver for one node at a time is never asked for its list";
constexpr std::string_view kUnknownOption = "kit-no-such-option";

Status held_is_busy(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome published = use.publish("holder-of-it", {});
  SKEP_TRY(use.check_folder(published));
  SKEP_TRY(use.write(published.text("path"), "a"));
  SKEP_TRY(run.fails_naming(use.remove(), {SKEP_E_BUSY}, "holder-of-it"));
  SKEP_TRY(use.check_data(published.text("path"), "a"));
  SKEP_TRY(run.ok(use.unpublish("holder-of-it", {})));
  return run.ok(use.remove());
}

Status unknown_is_success(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const std::string name = "kit-" + run.unique() + "-none";
  SKEP_TRY(run.ok(driver->call(volume("remove"), {{"volume", name}, {"handle", nullptr}})));
  return run.fails(driver->call(volume("get"), {{"volume", name}}), {SKEP_E_NOTFOUND});
}

Status get_and_list_agree(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome got = use.driver().call(volume("get"), {{"volume", use.name()}});
  SKEP_TRY(run.ok(got));
  SKEP_TRY(run.that(got.text("volume") == use.name(), "the volume's own name", got));
  SKEP_TRY(run.that(got.field("handle") == use.handle(),
                    "the handle that create gave: " + use.handle().dump(), got));
  const json wanted = volume_create(run, use.name()).value("options", json::object());
  SKEP_TRY(run.that(got.reply.value("options", wanted) == wanted,
                    "the options it was made with: " + wanted.dump(), got));
  if (is_single_node(use.driver())) return {};
  const Outcome listed = use.driver().call(volume("list"), json::object());
  SKEP_TRY(run.ok(listed));
  const json volumes = listed.field("volumes");
  const auto found = std::ranges::find_if(
      volumes, [&](const json& one) { return one.value("volume", "") == use.name(); });
  SKEP_TRY(run.that(found != volumes.end(), "the volume in the list", listed));
  return run.that(found->at("handle") == got.field("handle"), "the same handle as get's",
                  found->dump(), listed);
}

// Lists in pages of three while volumes are created and removed.
Status pages(Run& run) {
  constexpr int kStay = 7;
  constexpr int kMost = 3;
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  if (is_single_node(*driver)) return run.skip(kNeverListed);
  const auto name = [&](std::string_view kind, int i) {
    return fmt::format("kit-{}-{}{}", run.unique(), kind, i);
  };
  const auto make = [&](const std::string& volume_name) {
    return run.ok(driver->call(volume("create"), volume_create(run, volume_name)));
  };
  for (int i = 0; i < kStay; ++i) SKEP_TRY(make(name("stay", i)));
  for (int i = 0; i < kMost; ++i) SKEP_TRY(make(name("leave", i)));
  std::map<std::string, int> seen;
  json request{{"max", kMost}};
  for (int page = 0; page < 10 * kStay; ++page) {
    const Outcome listed = driver->call(volume("list"), request);
    SKEP_TRY(run.ok(listed));
    const json volumes = listed.field("volumes");
    SKEP_TRY(run.that(volumes.size() <= kMost, fmt::format("at most {} volumes", kMost),
                      fmt::format("{}", volumes.size()), listed));
    for (const json& one : volumes) ++seen[one.at("volume").get<std::string>()];
    if (listed.text("next").empty()) break;
    request["token"] = listed.text("next");
    // Change the list between pages, to catch a driver that then skips or repeats volumes. After
    // even pages, add a volume at each end of the sort order; after odd pages, remove some.
    if (page % 2 == 0) {
      SKEP_TRY(make(name("a-come", page)));
      SKEP_TRY(make(name("z-come", page)));
      continue;
    }
    for (int i = 0; i < kMost; ++i) {
      SKEP_TRY(run.ok(
          driver->call(volume("remove"), {{"volume", name("leave", i)}, {"handle", nullptr}})));
    }
  }
  for (int i = 0; i < kStay; ++i) {
    SKEP_TRY(run.that(seen[name("stay", i)] == 1,
                      fmt::format("{} listed once in the walk", name("stay", i)),
                      fmt::format("it was listed {} times", seen[name("stay", i)])));
  }
  const Outcome whole = driver->call(volume("list"), json::object());
  SKEP_TRY(run.ok(whole));
  return run.that(whole.text("next").empty(), "all volumes without max", whole);
}

Status unknown_option_is_named(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const std::string name = "kit-" + run.unique() + "-0";
  json request = volume_create(run, name);
  request["options"][std::string(kUnknownOption)] = "x";
  SKEP_TRY(
      run.fails_naming(driver->call(volume("create"), request), {SKEP_E_INVALID}, kUnknownOption));
  SKEP_TRY(run.fails(driver->call(volume("get"), {{"volume", name}}), {SKEP_E_NOTFOUND}));
  return run.none(run.kind().left_over(run, *driver), "nothing is left of a refused volume");
}

// Checks that the error for an invalid option value names the option. The option comes from the
// test profile's "volume": {"bad_option": {"name": .., "value": ..}}.
Status bad_value_is_named(Run& run) {
  const json bad = run.fact("volume", json::object()).value("bad_option", json());
  if (!bad.is_object()) return run.skip("the profile has no \"volume\".\"bad_option\"");
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const std::string name = "kit-" + run.unique() + "-0";
  json request = volume_create(run, name);
  request["options"][bad.at("name").get<std::string>()] = bad.at("value");
  SKEP_TRY(run.fails_naming(driver->call(volume("create"), request), {SKEP_E_INVALID},
                            bad.at("name").get<std::string>()));
  return run.fails(driver->call(volume("get"), {{"volume", name}}), {SKEP_E_NOTFOUND});
}

bool holds(const std::filesystem::path& file, const std::string& word) {
  std::ifstream stream(file);
  const std::string text{std::istreambuf_iterator<char>(stream), std::istreambuf_iterator<char>()};
  return text.find(word) != std::string::npos;
}

// Makes valid and rejected calls with verbose logging, then searches everywhere a secret could have
// leaked.
Status secrets_are_kept(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const std::string secret = "kit-secret-" + run.unique() + run.unique();
  const std::string name = "kit-" + run.unique() + "-0";
  json create = volume_create(run, name);
  create["secrets"] = {{"password", secret}};
  json refused = create;
  refused["volume"] = name + "-refused";
  refused["options"][std::string(kUnknownOption)] = "x";
  std::vector<Outcome> outcomes{driver->call(volume("create"), create),
                                driver->call(volume("create"), refused)};
  SKEP_TRY(run.ok(outcomes[0]));
  VolumeUse use(run, *driver, create, outcomes[0].field("handle"));
  outcomes.push_back(use.publish("c1", {}, {{"secrets", create["secrets"]}}));
  SKEP_TRY(run.ok(outcomes[2]));
  for (const std::string_view read : {"get", "list", "mounts", "usage"}) {
    outcomes.push_back(driver->call(volume(read), {{"volume", name}}));
  }
  for (const Outcome& outcome : outcomes) {
    const bool told = outcome.error.find(secret) != std::string::npos ||
                      outcome.reply_text.find(secret) != std::string::npos;
    SKEP_TRY(run.that(!told, "an answer without the secret",
                      fmt::format("{} reveals it", outcome.operation->name)));
  }
  driver->listen(50);
  for (const LogLine& line : driver->log()) {
    SKEP_TRY(run.that(line.text.find(secret) == std::string::npos, "no secret in the log",
                      "a line of level " + std::to_string(line.level) + " has it"));
  }
  for (const auto& entry : std::filesystem::recursive_directory_iterator(driver->folder())) {
    // A larger file is a disk image, whose files are searched where it is mounted.
    if (!entry.is_regular_file() || entry.file_size() > (64 << 20)) continue;
    SKEP_TRY(run.that(!holds(entry.path(), secret), "no secret on disk",
                      entry.path().string() + " has it"));
  }
  return {};
}

// Checks that a volume name such as "../x" can't lead out of the driver's directories.
Status names_stay_inside(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const std::string word = "kit-" + run.unique() + "-out";
  for (const std::string& name : {"../" + word, "../../" + word, "a/" + word, "/" + word,
                                  std::string(".."), std::string("."), std::string("")}) {
    const Outcome made = driver->call(volume("create"), volume_create(run, name));
    SKEP_TRY(run.that(made.ok() || made.status == SKEP_E_INVALID, "success or INVALID", made));
    if (made.ok()) {
      VolumeUse use(run, *driver, volume_create(run, name), made.field("handle"));
      SKEP_TRY(run.ok(use.publish("c1", {})));
    }
    for (const auto& place : {run.scratch(), driver->folder()}) {
      SKEP_TRY(run.that(!std::filesystem::exists(place + "/" + word),
                        "nothing outside run_dir and data_dir",
                        fmt::format("{}/{} was made", place, word), made));
    }
  }
  return {};
}

Status used_bytes_count(Run& run) {
  constexpr size_t kBytes = size_t{1} << 20;
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  const Outcome published = use.publish("c1", {});
  SKEP_TRY(use.check_folder(published));
  const Outcome before = use.driver().call(volume("usage"), {{"volume", use.name()}});
  SKEP_TRY(run.ok(before));
  SKEP_TRY(use.write(published.text("path"), std::string(kBytes, 'x')));
  const Outcome after = use.driver().call(volume("usage"), {{"volume", use.name()}});
  SKEP_TRY(run.ok(after));
  const auto used = [](const Outcome& outcome) {
    return outcome.reply.value("used_bytes", int64_t{0});
  };
  return run.that(used(after) - used(before) >= static_cast<int64_t>(kBytes),
                  fmt::format("{} bytes more than before ({})", kBytes, used(before)), after);
}

Status detach_wants_fencing(Run& run) {
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run));
  if (!use.driver().has(volume("detach"))) return run.skip("the driver has no detach");
  const json request{
      {"volume", use.name()}, {"handle", use.handle()}, {"node", "n1"}, {"force", true}};
  return run.fails(use.driver().call(volume("detach"), request), {SKEP_E_PRECONDITION});
}

// Mounts a small file system for the driver's directories, in this process's own mount namespace.
Status small_disk(Run& run, const Driver& driver) {
  const std::string& folder = driver.folder();
  if (geteuid() != 0) return run.skip("a small file system can be mounted only by root");
  const bool mounted = unshare(CLONE_NEWNS) == 0 &&
                       mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
                       mount("tmpfs", folder.c_str(), "tmpfs", 0, "size=1m,nr_inodes=64") == 0;
  if (mounted) {
    std::filesystem::create_directories(driver.run_dir());
    std::filesystem::create_directories(driver.data_dir());
    return {};
  }
  return run.skip(
      fmt::format("no small file system can be mounted here ({})", std::strerror(errno)));
}

// Creates files in `folder` until its file system has no space or inodes left. Returns their paths.
std::vector<std::string> fill(const std::string& folder) {
  std::vector<std::string> files;
  for (int i = 0;; ++i) {
    const std::string file = fmt::format("{}/kit-fill-{}", folder, i);
    std::ofstream stream(file);
    if (!stream) return files;
    files.push_back(file);
    const std::string block(64 << 10, 'x');
    while (stream.write(block.data(), static_cast<std::streamsize>(block.size())).flush()) {
    }
  }
}

Status full_disk(Run& run) {
  Driver& driver = run.driver();
  SKEP_TRY(small_disk(run, driver));
  SKEP_TRY_ASSIGN(VolumeUse before, VolumeUse::create(run, "before"));
  const std::vector<std::string> files = fill(driver.folder());
  run.when("the driver's disk is full");
  const std::string name = "kit-" + run.unique() + "-full";
  const Outcome made = driver.call(volume("create"), volume_create(run, name));
  SKEP_TRY(run.that(made.ok() || made.status == SKEP_E_EXHAUSTED, "EXHAUSTED, or success", made));
  SKEP_TRY_ASSIGN(const int64_t count, run.kind().count(run, driver, name));
  const bool listed = count > 0;
  SKEP_TRY(run.that(
      listed == made.ok(), "the list has the created volumes and nothing else",
      listed ? "a volume whose create failed is listed" : "a volume that was made is not listed",
      made));
  for (const std::string& file : files) std::filesystem::remove(file);
  run.when("there is room again");
  SKEP_TRY_ASSIGN(VolumeUse use, VolumeUse::create(run, "full"));
  SKEP_TRY(use.restart(false, {}));
  const Outcome published = use.publish("c1", {});
  SKEP_TRY(use.check_folder(published));
  SKEP_TRY(run.ok(use.unpublish("c1", {})));
  SKEP_TRY(run.ok(use.remove()));
  SKEP_TRY(run.ok(before.remove()));
  const std::vector<std::string> left = run.kind().left_over(run, driver);
  const bool only_the_disk = std::ranges::all_of(
      left, [&](const std::string& line) { return line == "mounted: " + driver.folder(); });
  return run.that(only_the_disk, "nothing is left", left.empty() ? "" : left.back());
}

}  // namespace

std::vector<Case> volume_object_cases() {
  return {
      {"volume.remove.held", "a held volume is not removed", kRemoveRule, held_is_busy},
      {"volume.remove.unknown", "removing an unknown volume succeeds, and getting it is NOTFOUND",
       kRemoveRule, unknown_is_success},
      {"volume.get.agrees", "get, list and create agree", kListRule, get_and_list_agree},
      {"volume.list.pages", "a paged listing has each volume once, even while volumes change",
       kListRule, pages},
      {"volume.create.unknown-option", "an unknown option is refused by name, and nothing is left",
       kCreateRule, unknown_option_is_named},
      {"volume.create.bad-option", "a bad value of an option is refused by name", kCreateRule,
       bad_value_is_named},
      {"volume.create.names", "no name leads out of the driver's folders", kCreateRule,
       names_stay_inside},
      {"volume.create.full-disk", "a full disk is reported, and leaves nothing half-made",
       kCreateRule, full_disk},
      {"volume.secrets", "secrets are not returned, logged or kept", rule(20), secrets_are_kept},
      {"volume.usage", "what is written is counted", kUsageRule, used_bytes_count},
      {"volume.detach.fencing", "a forced detach requires fencing", kDetachRule,
       detach_wants_fencing},
  };
}

}  // namespace skep::conformance
