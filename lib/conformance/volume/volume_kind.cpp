// Defines a volume's lifecycle for the generic conformance cases: create, publish to one holder,
// read, unpublish, remove. A volume that serves one node at a time is also attached and staged.
//
// In the profile (the user's JSON file about the driver), "volume" supplies the arguments for
// `create`: {"create": {"options": {..}, ..}}. Cases that expect a rejection use {"other_create":
// {..}, "bad_option": {"name": .., "value": ..}}.
// SPDX-License-Identifier: Apache-2.0
#include "lib/conformance/volume/volume_kind.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <thread>

#include "lib/conformance/child.hpp"
#include "sdk/os/process.hpp"

namespace skep::conformance {
namespace {

constexpr int64_t kOtherCapacityBytes = int64_t{7} << 20;
constexpr std::chrono::milliseconds kDeletionInterval{10};
constexpr std::chrono::seconds kDeletionTimeout{5};  // a few files of the kit's own

std::string record_of(const Run& run, const Object& object) {
  return run.scratch() + "/written-" + object.id;
}

// Lists the files below `folder` whose name contains `ours`. If the scan fails, as when a file
// vanishes meanwhile, the error is added to the list. That makes the caller scan again, because it
// retries until the list is empty.
std::vector<std::string> on_disk(const std::string& folder, const std::string& ours) {
  std::vector<std::string> found;
  std::error_code error;
  std::filesystem::recursive_directory_iterator entry(folder, error);
  for (; !error && entry != std::filesystem::recursive_directory_iterator();
       entry.increment(error)) {
    if (entry->path().filename().string().find(ours) != std::string::npos) {
      found.push_back("on disk: " + entry->path().string());
    }
  }
  if (error) found.push_back("on disk: " + folder + " can't be listed: " + error.message());
  return found;
}

class VolumeKind : public Kind {
 public:
  std::string_view name() const override { return "volume"; }

  Result<Object> object(Run& run, int number) const override {
    Object made;
    made.id = fmt::format("kit-{}-{}", run.unique(), number);
    made.memory["create"] = volume_create(run, made.id);
    return made;
  }

  std::vector<Step> life(Driver& driver) const override {
    const auto named = [](const Object& object) {
      return json{{"volume", object.id}, {"handle", object.handle}};
    };
    const auto held = [named](const Object& object) {
      json request = named(object);
      request["holder"] = object.id + "-holder";
      request["holders"] = json::array();
      return request;
    };
    const auto only = [](const Object& object) { return json{{"volume", object.id}}; };
    const auto nothing = [](const Object&) { return json::object(); };
    const bool cluster = is_single_node(driver);
    const auto marked = [cluster](json request) {
      if (cluster) request["cluster"] = true;
      return request;
    };
    const auto on_node = [named, node = cluster ? node_name(driver) : ""](int epoch) {
      return [=](const Object& object) {
        json request = named(object);
        request.update({{"node", node}, {"epoch", epoch}});
        return request;
      };
    };
    const auto staged = [named](const Object& object) {
      json request = named(object);
      request.update(
          {{"options", object.memory.at("create").value("options", json::object())}, {"epoch", 1}});
      if (object.replies.contains("attach")) request.update(object.replies.at("attach"));
      return request;
    };
    using Place = Step::Place;
    std::vector<Step> steps{
        {Place::up,
         &volume("create"),
         [=](const Object& o) { return marked(o.memory.at("create")); },
         {}},
        {Place::up, &volume("attach"), on_node(1), {}},
        {Place::up, &volume("stage"), staged, {}},
        {Place::up, &volume("publish"), held, {}},
        {Place::read, &volume("get"), only, {}},
        {Place::read, &volume("list"), nothing, {}},
        {Place::read, &volume("usage"), only, {"available_bytes", "used_bytes"}},
        {Place::read, &volume("mounts"), nothing, {}},
        {Place::down, &volume("unpublish"), held, {}},
        {Place::down, &volume("unstage"), named, {}},
        {Place::down, &volume("detach"), on_node(2), {}},
        {Place::down, &volume("remove"), [=](const Object& o) { return marked(named(o)); }, {}},
    };
    using Names = std::vector<std::string_view>;
    const Names unused = cluster ? Names{"list"} : Names{"attach", "stage", "unstage", "detach"};
    std::erase_if(steps, [&](const Step& step) {
      return !driver.has(*step.operation) || std::ranges::count(unused, step.operation->name) > 0;
    });
    return steps;
  }

  std::vector<json> restore_requests(const Object& object,
                                     const std::vector<std::string>& done) const override {
    const bool held = std::ranges::find(done, "publish") != done.end();
    return {json{{"id", object.id},
                 {"handle", object.handle},
                 {"holders", held ? json::array({object.id + "-holder"}) : json::array()}}};
  }

  json altered(const Object& object) const override {
    json other = object.memory.at("create");
    if (other.contains("capacity_bytes")) {
      other["capacity_bytes"] = other["capacity_bytes"].get<int64_t>() + kOtherCapacityBytes;
    } else {
      other["capacity_bytes"] = kOtherCapacityBytes;
    }
    return other;
  }

  Result<std::vector<std::string>> existing(Run& run, Driver& driver) const override {
    if (is_single_node(driver)) return std::vector<std::string>();
    const Outcome listed = driver.call(volume("list"), json::object());
    SKEP_TRY(run.ok(listed));
    std::vector<std::string> ids;
    for (const json& one : listed.field("volumes")) {
      const std::string id = one.at("volume").get<std::string>();
      if (id.starts_with("kit-" + run.unique())) ids.push_back(id);
    }
    return ids;
  }

  Result<int64_t> count(Run& run, Driver& driver, const std::string& id) const override {
    if (!is_single_node(driver)) return Kind::count(run, driver, id);
    std::vector<std::string> command =
        run.fact("volume", json::object()).value("exists_command", std::vector<std::string>());
    if (!command.empty()) {
      command.push_back(id);
      const os::Result<os::Exit> ended = os::run({command});
      SKEP_TRY(
          run.that(ended && ended->status <= 1, "exists_command exits with 0 or 1", "it failed"));
      return ended->status == 0 ? 1 : 0;
    }
    const Outcome got = driver.call(volume("get"), {{"volume", id}});
    if (got.status == SKEP_E_NOTFOUND) return 0;
    SKEP_TRY(run.ok(got));
    return 1;
  }

  std::vector<std::string> left_over(Run& run, Driver& driver) const override {
    std::vector<std::string> found;
    const std::string ours = "kit-" + run.unique();
    const Outcome mounts = driver.call(volume("mounts"), json::object());
    for (const json& one : mounts.field("mounts")) {
      if (one.at("volume").get<std::string>().starts_with(ours)) {
        found.push_back("mounts reports " + one.dump());
      }
    }
    const Result<std::vector<std::string>> seen = mounts_below(driver.folder());
    if (!seen) return {seen.error().message};
    for (const std::string& mount : *seen) found.push_back("mounted: " + mount);
    // A driver may delete a removed volume's files in the background, but it must finish.
    const auto until = std::chrono::steady_clock::now() + kDeletionTimeout;
    std::vector<std::string> files = on_disk(driver.folder(), ours);
    while (!files.empty() && std::chrono::steady_clock::now() < until) {
      std::this_thread::sleep_for(kDeletionInterval);
      files = on_disk(driver.folder(), ours);
    }
    found.insert(found.end(), files.begin(), files.end());
    return found;
  }

  // Checks that a published volume's directory exists, is mounted at most once, and holds the data
  // written to it. Returns the problems found.
  std::vector<std::string> wrong_with(Run& run, Driver&, const Object& object,
                                      const std::vector<std::string>& done) const override {
    if (std::ranges::find(done, "publish") == done.end()) return {};
    const std::string path = object.replies.at("publish").value("path", "");
    std::error_code error;
    if (!std::filesystem::is_directory(path, error)) {
      return {fmt::format("the published path {} is not a folder", path)};
    }
    const Result<std::vector<std::string>> mounts = mounts_below(path);
    if (!mounts) return {mounts.error().message};
    if (std::ranges::count(*mounts, path) > 1) return {fmt::format("{} is mounted twice", path)};
    const std::string marker = path + "/kit-marker";
    if (!std::filesystem::exists(record_of(run, object))) {
      std::ofstream(marker) << object.id;
      std::ofstream(record_of(run, object)) << marker;
      return {};
    }
    std::string text;
    std::getline(std::ifstream(marker) >> std::ws, text);
    if (text != object.id) return {fmt::format("what was written to {} is lost", marker)};
    return {};
  }

  std::vector<Case> cases() const override {
    std::vector<Case> all;
    for (const std::vector<Case>& some :
         {volume_publish_cases(), volume_object_cases(), volume_restart_cases(),
          volume_cluster_cases(), volume_snapshot_cases()}) {
      all.insert(all.end(), some.begin(), some.end());
    }
    return all;
  }
};

}  // namespace

const host::Operation& volume(std::string_view name) {
  return operation_of(SKEP_VOLUME_1, name);
}

json volume_create(const Run& run, const std::string& name) {
  json request = run.fact("volume", json::object()).value("create", json::object());
  request["volume"] = name;
  return request;
}

json cluster_capabilities(Driver& driver) {
  const json cluster = driver.call(base("capabilities"), json::object()).field("cluster");
  return cluster.is_object() ? cluster : json::object();
}

bool is_single_node(Driver& driver) {
  return cluster_capabilities(driver)["nodes"] == "single";
}

std::string node_name(Driver& driver) {
  if (!driver.has(volume("node_info"))) return "conformance";
  return driver.call(volume("node_info"), json::object()).text("node");
}

const Kind& volume_kind() {
  static const VolumeKind kind;
  return kind;
}

}  // namespace skep::conformance
