// One table has the options of `create`. `update` takes its first two.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/cluster_volumes.hpp"

#include <cstdio>
#include <nlohmann/json.hpp>
#include <span>

#include "cli/output/listing.hpp"
#include "cli/values.hpp"
#include "core/model/words.hpp"

namespace skep::cli {
namespace {

// The options of `create`, below ClusterVolumeSpec. `update` takes the first two.
constexpr OptionRow kVolumeSpecOptions[] = {
    {"--availability", Takes::text, "/Availability",
     "Cluster volume: active (default), pause or drain"},
    {"--required-bytes", Takes::text, "/CapacityRange/RequiredBytes",
     "Cluster volume: its least size", "bytes", &size_value},
    {"--limit-bytes", Takes::text, "/CapacityRange/LimitBytes", "Cluster volume: its greatest size",
     "bytes", &size_value},
    {"--group", Takes::text, "/Group", "Cluster volume: its group"},
    {"--scope", Takes::text, "/AccessMode/Scope",
     "Cluster volume: on one node at a time (single, default), or on many (multi)"},
    {"--sharing", Takes::text, "/AccessMode/Sharing",
     "Cluster volume: between tasks; none (default), readonly, onewriter or all"},
};

Result<Json> inspect_cluster_volume(const Daemon& daemon, const std::string& name) {
  SKEP_TRY_ASSIGN(Json volume, daemon.get("/volumes/" + url_escape(name)));
  if (volume.contains("ClusterVolume")) return volume;
  return fail(ErrorKind::invalid, name + " is not a cluster volume, or this node is not a manager");
}

Result<int> update_volume(const ClusterVolumeOptions& values, const std::string& name,
                          const Session& session) {
  SKEP_TRY_ASSIGN(const Json spec, cluster_volume_spec(values));
  if (spec.is_null()) return fail(ErrorKind::invalid, "give --availability or --required-bytes");
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(const Json volume, inspect_cluster_volume(daemon, name));
  const std::string version = std::to_string(integer_at(volume, "/ClusterVolume/Version/Index"));
  SKEP_TRY(daemon.put("/volumes/" + url_escape(name) + "?version=" + version, {{"Spec", spec}}));
  std::printf("%s\n", name.c_str());
  return 0;
}

Result<int> release_volume(bool force, const std::string& name, const Session& session) {
  if (!force) {
    return fail(ErrorKind::invalid,
                "a node that still writes to " + name +
                    " would damage it; make sure that its node is off, and add --force");
  }
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY(daemon.post("/skep/v1/volumes/" + url_escape(name) + "/release"));
  std::printf("%s\n", name.c_str());
  return 0;
}

Result<int> change_snapshot(Method method, const Words& names, const Session& session) {
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  const std::string path =
      "/skep/v1/volumes/" + url_escape(names[0]) + "/snapshots/" + url_escape(names[1]);
  SKEP_TRY(method == Method::post ? daemon.post(path) : daemon.del(path));
  std::printf("%s@%s\n", names[0].c_str(), names[1].c_str());
  return 0;
}

Result<int> list_snapshots(const std::string& name, const Session& session) {
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(const Json volume, inspect_cluster_volume(daemon, name));
  std::vector<Json> rows;
  for (const Json& snapshot : array_at(volume, "/Status/Snapshots"))
    rows.emplace_back(snapshot)["Error"] = text_at(snapshot, "/Error");
  const std::vector<Column> columns = {
      {"NAME", "Name"}, {"CREATED", "CreatedAt"}, {"STATE", "State"}, {"ERROR", "Error"}};
  SKEP_TRY(print_listing(columns, rows, {}));
  return 0;
}

}  // namespace

void add_cluster_volume_options(const Command& command, ClusterVolumeOptions& values) {
  values.table.declare(command, kVolumeSpecOptions);
  command.text("--type", values.type, "string", "Cluster volume: only mount is supported");
  for (const char* name : {"--secret", "--topology-preferred", "--topology-required"})
    command.unbuilt(name, "string", "secrets and topologies of cluster volumes");
}

Result<Json> cluster_volume_spec(const ClusterVolumeOptions& values) {
  if (values.type == "block")
    return fail(ErrorKind::unimplemented, "not implemented yet: volumes of --type block");
  if (values.type && values.type != "mount")
    return fail(ErrorKind::invalid, "--type: unknown value '" + *values.type + "', expected mount");
  Json spec = values.type ? Json::object() : Json();
  SKEP_TRY(values.table.apply(spec));
  return spec;
}

void add_cluster_columns(const Json& volume, Json& row) {
  std::string status = text_at(volume, "/Status/State");
  std::string nodes;
  std::string users;
  for (const Json& one : array_at(volume, "/Status/Attachments")) {
    const std::string state = text_at(one, "/State");
    model::append_item(nodes, ", ",
                       text_at(one, "/Node") + (state == "attached" ? "" : " (" + state + ")"));
    for (const Json& user : array_at(one, "/Users"))
      model::append_item(users, ",", text_at(user, ""));
  }
  const size_t count = array_at(volume, "/ClusterVolume/PublishStatus").size();
  if (status == "creating") status = "pending creation";  // the words are Docker's
  if (status == "ready") {
    status = count == 0 ? "created"
                        : "in use (" + std::to_string(count) + (count == 1 ? " node)" : " nodes)");
  }
  const int64_t bytes = integer_at(volume, "/ClusterVolume/Info/CapacityBytes");
  if (bytes > 0) row["Size"] = format_decimal_bytes(static_cast<uint64_t>(bytes));
  row["Availability"] = text_at(volume, "/ClusterVolume/Spec/Availability");
  row["Group"] = text_at(volume, "/ClusterVolume/Spec/Group");
  row["Status"] = status;
  row["Node"] = nodes;
  row["Users"] = users;
}

void add_cluster_volume_commands(const Command& group, const Session& session) {
  const std::string_view volume = "VOLUME";
  const Command update = group.command("update", "Update or expand a cluster volume", volume);
  ClusterVolumeOptions& values = update.own<ClusterVolumeOptions>();
  values.table.declare(update, std::span(kVolumeSpecOptions).first(2));
  update.run([&](const Words& names) { return update_volume(values, names[0], session); });

  const Command release =
      group.command("release", "Take a cluster volume from a node that can't give it back", volume);
  bool& force = release.own<bool>();
  release.flag("-f,--force", force, "Confirm that the node is off, or can't reach the storage");
  release.run([&](const Words& names) { return release_volume(force, names[0], session); });

  const Command snapshot = group.group("snapshot", "Manage the snapshots of a cluster volume");
  const std::string_view both = "VOLUME SNAPSHOT";
  snapshot.command("create", "Take a snapshot in the volume's storage", both)
      .run([&](const Words& names) { return change_snapshot(Method::post, names, session); });
  snapshot.command("ls", "List a volume's snapshots", volume).run([&](const Words& names) {
    return list_snapshots(names[0], session);
  });
  snapshot.command("rm", "Remove a snapshot", both).run([&](const Words& names) {
    return change_snapshot(Method::del, names, session);
  });
}

}  // namespace skep::cli
