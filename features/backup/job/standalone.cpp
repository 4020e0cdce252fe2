// Asks each node that is up for its standalone containers.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/job/standalone.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "cli/client/volume_data.hpp"
#include "cli/commands/commands.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/volume_devices.hpp"

namespace skep::backup {
namespace {

constexpr size_t kNodesAskedMax = 1000;
constexpr size_t kVolumesPerNodeMax =
    100;  // bounds what a worker's word adds to the managers' state
constexpr std::chrono::seconds kNodeAnswerWait{10};

// What the managers have recorded, by name and node: whether a service has mounted it.
using Records = std::map<std::string, std::map<std::string, bool>>;

// What the standalone containers of a node write to.
struct Written {
  std::set<std::string> volumes;
  std::map<std::string, std::string> paths;  // with their label skep.backup
};

Result<Written> written_on(const cli::Daemon& node) {
  SKEP_TRY_ASSIGN(
      const cli::Json containers,
      node.exchange(cli::Method::get, "/containers/json?all=1", {}, {.timeout = kNodeAnswerWait}));
  Written written;
  for (const cli::Json& container : containers) {
    if (!cli::text_at(container, "/Labels/com.docker.swarm.task.id").empty()) continue;
    const std::string label = cli::text_at(container, "/Labels/skep.backup");
    for (const cli::Json& mount : cli::array_at(container, "/Mounts")) {
      if (!cli::flag_at(mount, "/RW")) continue;
      const std::string type = cli::text_at(mount, "/Type");
      const std::string path = model::clean_path(cli::text_at(mount, "/Source"));
      if (type == "volume") written.volumes.insert(cli::text_at(mount, "/Name"));
      if (type != "bind" || model::is_machine_path(path) || model::is_machines_own(path)) continue;
      // It is left out only if all its containers say so.
      std::string& chosen = written.paths.try_emplace(path, label).first->second;
      if (chosen == "off" || (chosen.empty() && label != "off")) chosen = label;
    }
  }
  return written;
}

// A path that opts out is forgotten, so that it is saved again once its container has lost that label.
Status record_path(const cli::Daemon& manager, const std::string& node, const std::string& path,
                   const std::string& label) {
  const std::string route =
      "/skep/v1/volume-records?node=" + node + "&name=" + cli::url_escape(path);
  cli::Json wish = cli::Json::object();
  if (label == "off") {
    SKEP_TRY(manager.call(cli::Method::del, route));
    return {};
  }
  if (!label.empty()) wish["Labels"]["skep.backup"] = label;
  SKEP_TRY(manager.call(cli::Method::post, route, cli::compact(wish)));
  return {};
}

// Leaves a path to the service that mounts it, or to a recorded folder around it.
bool is_news(const Records& recorded, const std::string& node, const std::string& path,
             const std::string& label) {
  const auto rows = recorded.find(path);
  if (rows != recorded.end() && rows->second.contains(node))
    return !label.empty() && !rows->second.at(node);
  return label != "off" && std::ranges::none_of(recorded, [&](const auto& outer) {
           return outer.second.contains(node) && model::is_in_folder(path, outer.first);
         });
}

// Returns the names that it has to leave out.
Result<std::vector<std::string>> record_on(const cli::Daemon& manager, const std::string& id,
                                           Records& recorded) {
  const cli::Daemon node = manager.on_node(id);
  SKEP_TRY_ASSIGN(const Written written, written_on(node));
  std::vector<std::string> left_out;
  size_t added = 0;
  for (const auto& [path, label] : written.paths) {
    if (!is_news(recorded, id, path, label)) continue;
    if (++added > kVolumesPerNodeMax) {
      left_out.push_back(path);
      continue;
    }
    SKEP_TRY(record_path(manager, id, path, label));
  }
  for (const std::string& name : written.volumes) {
    if (recorded[name].contains(id)) continue;
    const Result<cli::Json> volume = node.get("/volumes/" + cli::url_escape(name));
    if (!volume && volume.error().kind == ErrorKind::not_found) continue;
    SKEP_TRY(volume);
    if (cli::volume_kind(*volume) != cli::VolumeSite::Kind::local) continue;
    if (!recorded[name].empty() || ++added > kVolumesPerNodeMax ||
        cli::text_at(*volume, "/Driver") != "local" ||
        !cli::value_at(*volume, "/Options").empty()) {
      left_out.push_back(name);
      continue;
    }
    // The record gets the labels of this request, and none that the node has.
    cli::Json wish = {{"Name", name}};
    if (cli::text_at(*volume, "/Labels/skep.backup") == "off")
      wish["Labels"]["skep.backup"] = "off";
    SKEP_TRY(node.post("/volumes/create", wish));
    recorded[name][id] = false;
  }
  return left_out;
}

}  // namespace

Result<std::vector<std::string>> record_standalone_volumes(const cli::Daemon& manager) {
  SKEP_TRY_ASSIGN(const cli::Json nodes, manager.get("/nodes"));
  std::vector<std::string> notes;
  if (nodes.size() > kNodesAskedMax) return notes;
  SKEP_TRY_ASSIGN(const cli::Json records, manager.get("/skep/v1/volume-records"));
  Records recorded;
  for (const cli::Json& one : records) {
    const std::string name = cli::text_at(one, "/Name");
    if (!model::names_a_bind(name) || !cli::flag_at(one, "/Unwritten"))
      recorded[name][cli::text_at(one, "/Node")] = !cli::array_at(one, "/Services").empty();
  }
  const auto shown = [](const std::string& text) {
    return cli::ellipsis(model::printable(text), 200);
  };
  for (const cli::Json& node : nodes) {
    if (cli::text_at(node, "/Status/State") != "ready") continue;
    const std::string hostname = shown(cli::text_at(node, "/Description/Hostname"));
    const auto left_out = record_on(manager, cli::text_at(node, "/ID"), recorded);
    if (!left_out) {
      notes.push_back(fmt::format("can't look for the volumes of standalone containers on {}: {}",
                                  hostname, shown(left_out.error().message)));
    } else if (!left_out->empty()) {
      notes.push_back(fmt::format(
          "the standalone containers on {} have volumes that aren't saved, such as {}; record them "
          "with `skep --node NODE volume create NAME`, with `--label skep.backup=off` if they need "
          "no backup",
          hostname, shown(left_out->front())));
    }
  }
  return notes;
}

}  // namespace skep::backup
