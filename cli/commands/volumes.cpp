// `skep volume`: manages the volumes of a node and of the cluster, with docker's syntax.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <cstdio>
#include <future>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <span>

#include "cli/commands/commands.hpp"
#include "cli/commands/option_table.hpp"
#include "cli/commands/spec_lists.hpp"
#include "cli/features.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"

namespace skep::cli {
namespace {

// --- cluster volumes
//
// The options and subcommands of `skep volume` that only cluster volumes have.

struct ClusterVolumeOptions {
  OptionTable table;
  std::optional<std::string> type;
};

Result<Json> volume_secret_value(const std::string& text) {
  const size_t equals = text.find('=');
  if (equals == std::string::npos) return fail(ErrorKind::invalid, "expected KEY=SECRET");
  Json secret;
  secret["Key"] = text.substr(0, equals);
  secret["Secret"] = text.substr(equals + 1);
  return secret;
}

Result<Json> topology_value(const std::string& text) {
  const Strings segments = model::split(text, ',');
  for (const std::string& segment : segments) {
    if (segment.find('=') == std::string::npos)
      return fail(ErrorKind::invalid, "expected KEY=VALUE, or several with commas between them");
  }
  Json topology;
  add_pairs(topology["Segments"], segments);
  return topology;
}

// The options of `volume create`; the first two are also those of `volume update`. The JSON
// pointers are relative to ClusterVolumeSpec.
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
    {"--secret", Takes::list, "/Secrets", "Cluster volume: a secret for its driver, as KEY=SECRET",
     "map", &volume_secret_value},
    {"--topology-required", Takes::list, "/AccessibilityRequirements/Requisite",
     "Cluster volume: where it must be reachable, such as zone=a", "list", &topology_value},
    {"--topology-preferred", Takes::list, "/AccessibilityRequirements/Preferred",
     "Cluster volume: where it should be reachable", "list", &topology_value},
};

// Docker's ClusterVolumeSpec with the options that were given; null if none was. Errors: invalid.
Result<Json> cluster_volume_spec(const ClusterVolumeOptions& values) {
  if (values.type == "block")
    return fail(ErrorKind::unimplemented,
                "not implemented yet: volumes of --type block; use --type mount");
  if (values.type && values.type != "mount")
    return fail(ErrorKind::invalid, "--type: unknown value '" + *values.type + "', expected mount");
  Json spec = values.type ? Json::object() : Json();
  SKEP_TRY(values.table.apply(spec));
  return spec;
}

Result<Json> inspect_cluster_volume(const Daemon& daemon, const std::string& name) {
  SKEP_TRY_ASSIGN(Json volume, daemon.get("/volumes/" + url_escape(name)));
  if (volume.contains("ClusterVolume")) return volume;
  return fail(ErrorKind::invalid, name +
                                      " is not a cluster volume, or this node is not a manager; "
                                      "see `skep volume ls --cluster` on a manager");
}

Result<int> update_volume(const ClusterVolumeOptions& values, const std::string& name,
                          const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json spec, cluster_volume_spec(values));
  if (spec.is_null()) return fail(ErrorKind::invalid, "give --availability or --required-bytes");
  SKEP_TRY_ASSIGN(const Json volume, inspect_cluster_volume(daemon, name));
  const std::string version = std::to_string(integer_at(volume, "/ClusterVolume/Version/Index"));
  SKEP_TRY(daemon.put("/volumes/" + url_escape(name) + "?version=" + version, {{"Spec", spec}}));
  std::printf("%s\n", name.c_str());
  return 0;
}

Result<int> release_volume(bool force, const std::string& name, const Daemon& daemon) {
  if (!force) {
    return fail(ErrorKind::invalid,
                "a node that still writes to " + name +
                    " would damage it; make sure that its node is off, and add --force");
  }
  SKEP_TRY(daemon.post("/skep/v1/volumes/" + url_escape(name) + "/release"));
  std::printf("%s\n", name.c_str());
  return 0;
}

Result<int> change_snapshot(Method method, const Strings& names, const Daemon& daemon) {
  const std::string path =
      "/skep/v1/volumes/" + url_escape(names[0]) + "/snapshots/" + url_escape(names[1]);
  SKEP_TRY(method == Method::post ? daemon.post(path) : daemon.del(path));
  std::printf("%s@%s\n", names[0].c_str(), names[1].c_str());
  return 0;
}

Result<int> list_snapshots(const std::string& name, const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json volume, inspect_cluster_volume(daemon, name));
  std::vector<Json> rows;
  for (const Json& snapshot : array_at(volume, "/Status/Snapshots"))
    rows.emplace_back(snapshot)["Error"] = text_at(snapshot, "/Error");
  const std::vector<Column> columns = {
      {"NAME", "Name"}, {"CREATED", "CreatedAt"}, {"STATE", "State"}, {"ERROR", "Error"}};
  SKEP_TRY(print_listing(columns, rows, {}));
  return 0;
}

// Adds the options of `volume create`. `values` outlives the command.
void add_cluster_volume_options(const Command& command, ClusterVolumeOptions& values) {
  values.table.declare(command, kVolumeSpecOptions);
  command.text("--type", values.type, "string", "Cluster volume: only mount is supported");
}

// Fills the columns of a listing's `row` from `volume`, which has a ClusterVolume.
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
  if (status == "creating") status = "pending creation";  // Docker's name for this state
  if (status == "ready") {
    status =
        count == 0 ? "created" : fmt::format("in use ({} node{})", count, count == 1 ? "" : "s");
  }
  const int64_t bytes = integer_at(volume, "/ClusterVolume/Info/CapacityBytes");
  if (bytes > 0) row["Size"] = format_decimal_bytes(static_cast<uint64_t>(bytes));
  row["Availability"] = text_at(volume, "/ClusterVolume/Spec/Availability");
  row["Group"] = text_at(volume, "/ClusterVolume/Spec/Group");
  row["Status"] = status;
  row["Node"] = nodes;
  row["Users"] = users;
}

// Adds update, release and snapshot to the group `volume`.
void add_cluster_volume_commands(const Command& group, const Daemon& daemon) {
  const std::string_view volume = "VOLUME";
  const Command update = group.command("update", "Update or expand a cluster volume", volume);
  ClusterVolumeOptions& values = update.own<ClusterVolumeOptions>();
  values.table.declare(update, std::span(kVolumeSpecOptions).first(2));
  update.run([&](const Strings& names) { return update_volume(values, names[0], daemon); });

  const Command release =
      group.command("release", "Take a cluster volume from a node that can't give it back", volume);
  bool& force = release.own<bool>();
  release.flag("-f,--force", force, "Confirm that the node is off, or can't reach the storage");
  release.run([&](const Strings& names) { return release_volume(force, names[0], daemon); });

  const Command snapshot = group.group("snapshot", "Manage the snapshots of a cluster volume");
  const std::string_view both = "VOLUME SNAPSHOT";
  snapshot.command("create", "Take a snapshot in the volume's storage", both)
      .run([&](const Strings& names) { return change_snapshot(Method::post, names, daemon); });
  snapshot.command("ls", "List a volume's snapshots", volume).run([&](const Strings& names) {
    return list_snapshots(names[0], daemon);
  });
  snapshot.command("rm", "Remove a snapshot", both).run([&](const Strings& names) {
    return change_snapshot(Method::del, names, daemon);
  });
}

// --- all volumes

struct VolumeCreateOptions {
  std::optional<std::string> driver;
  Strings labels;
  Strings options;
  ClusterVolumeOptions cluster;
};

Result<int> create(const VolumeCreateOptions& options, const Strings& names, const Daemon& daemon) {
  for (const std::string& label : options.labels) {
    if (!label.starts_with('=')) continue;
    return fail(ErrorKind::invalid, "invalid argument \"" + label +
                                        "\" for \"--label\" flag: invalid label '" + label +
                                        "': empty name");
  }
  Json request = {{"Name", names.empty() ? "" : names[0]},
                  {"Driver", options.driver.value_or("local")}};
  add_pairs(request["DriverOpts"], options.options);
  add_pairs(request["Labels"], options.labels);
  SKEP_TRY_ASSIGN(const Json cluster, cluster_volume_spec(options.cluster));
  if (!cluster.is_null()) request["ClusterVolumeSpec"] = cluster;
  SKEP_TRY_ASSIGN(const Json made, daemon.post("/volumes/create", request));
  std::printf("%s\n", text_at(made, "/Name").c_str());
  return 0;
}

struct VolumeListOptions : LsOptions {
  bool all_nodes = false;
  bool cluster = false;
};

bool is_cluster_row(const Json& row) {
  return text_at(row, "/Availability") != "N/A";
}

Result<std::vector<Json>> volume_rows(const Daemon& daemon, const std::string& filters) {
  SKEP_TRY_ASSIGN(const Json answer, daemon.get("/volumes?filters=" + filters));
  std::vector<Json> rows;
  for (const Json& volume : array_at(answer, "/Volumes")) {
    // Some columns are "N/A", as in docker, which gives them a value only for cluster volumes or in
    // `system df`.
    rows.push_back({{"Availability", "N/A"},
                    {"Driver", text_at(volume, "/Driver")},
                    {"Group", "N/A"},
                    {"Labels", labels_text(value_at(volume, "/Labels"))},
                    {"Links", "N/A"},
                    {"Mountpoint", text_at(volume, "/Mountpoint")},
                    {"Name", text_at(volume, "/Name")},
                    {"Scope", text_at(volume, "/Scope")},
                    {"Size", "N/A"},
                    {"Status", "N/A"}});
    if (volume.contains("ClusterVolume")) add_cluster_columns(volume, rows.back());
  }
  return rows;
}

// Maps each volume to the running containers that mount it. A task is named SERVICE.SLOT: "db.1".
Result<std::map<std::string, std::set<std::string>>> volume_users(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json containers, daemon.get("/containers/json"));
  std::map<std::string, std::set<std::string>> users;
  for (const Json& container : containers) {
    const std::string task = text_at(container, "/Labels/com.docker.swarm.task.name");
    std::string name = task.substr(0, task.rfind('.'));
    for (const Json& own : array_at(container, "/Names")) {
      if (name.empty()) name = text_at(own, "").erase(0, 1);  // without the leading slash
    }
    for (const Json& mount : array_at(container, "/Mounts"))
      users[text_at(mount, "/Name")].insert(name);
  }
  return users;
}

// Lists one node's volumes, with their sizes ("N/A" if unknown) and their containers. Any thread.
Result<std::vector<Json>> node_volume_rows(const Daemon& manager, const Json& node,
                                           const Json& volume_nodes,
                                           const VolumeKeeper::Remarks& remarks,
                                           const std::string& filters) {
  const Daemon daemon = manager.on_node(text_at(node, "/ID"));
  SKEP_TRY_ASSIGN(std::vector<Json> rows, volume_rows(daemon, filters));
  std::erase_if(rows, &is_cluster_row);
  if (rows.empty()) return rows;
  // A user of some stacks may ask neither for a node's containers nor for its sizes.
  const auto running = volume_users(daemon);
  if (!running && running.error().kind != ErrorKind::denied) return fail(running.error());
  auto users = running.value_or(std::map<std::string, std::set<std::string>>());
  for (const Json& record : volume_nodes) {
    const std::string user = text_at(record, "/User");
    if (user.empty() || text_at(record, "/Node") != text_at(node, "/ID")) continue;
    std::set<std::string>& known = users[text_at(record, "/Volume")];
    if (!known.contains(user)) known.insert(running ? user + " (not running)" : user);
  }
  const Result<Json> measured = daemon.get("/system/df?type=volume");
  const std::string hostname = text_at(node, "/Description/Hostname");
  if (!measured && running) {
    std::fprintf(stderr, "WARNING: no sizes from %s: %s\n", hostname.c_str(),
                 model::printable(measured.error().message).c_str());
  }
  const Json usage = measured.value_or(Json());
  std::map<std::string, std::string> sizes;
  for (const Json& volume : array_at(usage, "/Volumes")) {
    const int64_t bytes = integer_at(volume, "/UsageData/Size");
    if (bytes >= 0)
      sizes[text_at(volume, "/Name")] = format_decimal_bytes(static_cast<uint64_t>(bytes));
  }
  for (Json& row : rows) {
    const std::string name = text_at(row, "/Name");
    std::string names;
    for (const std::string& user : users[name]) model::append_item(names, ",", user);
    row["Node"] = hostname;
    const bool is_spare = text_at(row, "/Labels").find("skep.spare-copy=") != std::string::npos;
    row["Users"] = is_spare && names.empty() ? "(spare copy)" : names;
    const auto remark = remarks.find({text_at(node, "/ID"), name});
    if (remark != remarks.end() && names.empty()) row["Users"] = "(" + remark->second + ")";
    // The data of such a copy is in its snapshots, which aren't measured.
    if (sizes.contains(name) && remark == remarks.end()) row["Size"] = sizes.at(name);
    for (Json& text : row) text = model::printable(text.get<std::string>());  // a worker may lie
  }
  return rows;
}

Result<std::vector<Json>> cluster_volume_rows(const Daemon& daemon, const std::string& filters) {
  SKEP_TRY_ASSIGN(std::vector<Json> rows, volume_rows(daemon, filters));
  std::erase_if(rows, std::not_fn(&is_cluster_row));
  return rows;
}

// Lists the volumes of all nodes. Adds a line to `failures` for each node that doesn't answer.
Result<std::vector<Json>> all_volume_rows(const Daemon& daemon, const std::string& filters,
                                          std::string& failures) {
  const Daemon manager = daemon.remembering();
  manager.rehearse([&] {
    std::ignore = std::tuple(manager.get("/nodes"), cluster_volume_rows(manager, filters),
                             manager.get("/skep/v1/volume-nodes"));
    for (const VolumeKeeper* keeper : volume_keepers()) std::ignore = keeper->remarks(manager);
  });
  SKEP_TRY_ASSIGN(const Json known, manager.get("/nodes"));
  std::vector<Json> nodes(known.begin(), known.end());
  std::erase_if(nodes, [](const Json& node) { return flag_at(node, "/Status/Left"); });
  SKEP_TRY_ASSIGN(std::vector<Json> rows, cluster_volume_rows(manager, filters));
  SKEP_TRY_ASSIGN(const Json volume_nodes, manager.get("/skep/v1/volume-nodes"));
  VolumeKeeper::Remarks remarks;
  for (const VolumeKeeper* keeper : volume_keepers()) {
    SKEP_TRY_ASSIGN(VolumeKeeper::Remarks more, keeper->remarks(manager));
    remarks.merge(more);
  }
  for (size_t next = 0; next < nodes.size();) {
    std::vector<std::future<Result<std::vector<Json>>>> batch;
    while (batch.size() < daemon.requests_at_once() && next < nodes.size())
      batch.push_back(std::async(std::launch::async, &node_volume_rows, daemon, nodes[next++],
                                 std::cref(volume_nodes), std::cref(remarks), filters));
    for (auto& answer : batch) {
      const Result<std::vector<Json>> more = answer.get();
      if (more) rows.insert(rows.end(), more->begin(), more->end());
      if (!more) failures += "\n" + model::printable(more.error().message);
    }
  }
  return rows;
}

Result<int> list(const VolumeListOptions& options, const Daemon& daemon) {
  if (options.all_nodes && daemon.node)
    return fail(ErrorKind::invalid,
                "conflicting options: cannot specify both --node and --all-nodes");
  SKEP_TRY_ASSIGN(const std::string filters, filters_value(options.filters));
  std::string failures;
  SKEP_TRY_ASSIGN(std::vector<Json> rows, options.cluster ? cluster_volume_rows(daemon, filters)
                                          : options.all_nodes
                                              ? all_volume_rows(daemon, filters, failures)
                                              : volume_rows(daemon, filters));
  sort_rows(rows, "/Node");
  sort_rows(rows, "/Name");
  std::vector<Column> columns = {{"DRIVER", "Driver"}, {"VOLUME NAME", "Name"}};
  if (options.all_nodes)
    columns.insert(columns.end(), {{"NODE", "Node"}, {"SIZE", "Size"}, {"USED BY", "Users"}});
  if (options.cluster) {
    columns = {{"VOLUME NAME", "Name"},          {"GROUP", "Group"},   {"DRIVER", "Driver"},
               {"AVAILABILITY", "Availability"}, {"STATUS", "Status"}, {"NODE", "Node"}};
  }
  if (options.listing.quiet && !options.listing.format) {
    for (const Json& row : rows) std::printf("%s\n", text_at(row, "/Name").c_str());
  } else {
    SKEP_TRY(print_listing(columns, rows, options.listing));
  }
  const bool is_plain = !options.all_nodes && !options.cluster && options.filters.empty() &&
                        !options.listing.quiet && !options.listing.format;
  if (is_plain && rows.empty()) {
    std::fflush(stdout);
    std::fputs("This node has no volumes. For the other nodes, run `skep volume ls --all-nodes`.\n",
               stderr);
  }
  if (!failures.empty()) return fail(ErrorKind::unavailable, "the list is incomplete:" + failures);
  return 0;
}

struct PruneOptions {
  bool all = false;
  bool force = false;
  Strings filters;
};

Result<int> prune(const PruneOptions& options, const Daemon& daemon) {
  SKEP_TRY(daemon.stay_on_machine());
  Strings filters = options.filters;
  const bool says_all = std::any_of(filters.begin(), filters.end(), [](const std::string& filter) {
    return filter.starts_with("all=");
  });
  if (options.all && says_all) {
    return fail(ErrorKind::invalid,
                "conflicting options: cannot specify both --all and --filter all=1");
  }
  if (options.all) filters.push_back("all=true");
  SKEP_TRY_ASSIGN(const std::string value, filters_value(filters));
  const char* question =
      options.all ? "This will remove all local volumes not used by at least one container."
                  : "This will remove anonymous local volumes not used by at least one container.";
  if (!options.force && !confirmed(question)) {
    return fail(ErrorKind::cancelled, "volume prune has been cancelled");
  }
  SKEP_TRY_ASSIGN(const Json report,
                  daemon.post_without_timeout("/volumes/prune?filters=" + value));
  const Json& deleted = array_at(report, "/VolumesDeleted");
  if (!deleted.empty()) {
    std::printf("Deleted Volumes:\n");
    for (const Json& name : deleted) std::printf("%s\n", name.get<std::string>().c_str());
    std::printf("\n");
  }
  print_warnings_of(report);
  const auto bytes = static_cast<uint64_t>(integer_at(report, "/SpaceReclaimed"));
  std::printf("Total reclaimed space: %s\n", format_decimal_bytes(bytes).c_str());
  return 0;
}

void add_create(const Command& group, const Daemon& daemon) {
  const Command command = group.command("create", "Create a volume", "[VOLUME]");
  VolumeCreateOptions& options = command.own<VolumeCreateOptions>();
  command.text("-d,--driver", options.driver, "string",
               "Specify volume driver name (default \"local\")");
  command.list("--label", options.labels, "list", "Set metadata for a volume");
  command.list("-o,--opt", options.options, "map", "Set driver specific options");
  add_cluster_volume_options(command, options.cluster);
  command.run([&](const Strings& names) { return create(options, names, daemon); });
}

void add_volume_list(const Command& group, const Daemon& daemon) {
  const Command command = group.command("ls", "List volumes").alias("list");
  VolumeListOptions& options = command.own<VolumeListOptions>();
  options.declare(command, "Only display volume names");
  command.flag("--all-nodes", options.all_nodes,
               "List the volumes of every node, with their sizes and users");
  command.flag("--cluster", options.cluster, "List only cluster volumes, with their states");
  command.run([&](const Strings&) { return list(options, daemon); });
}

void add_volume_remove(const Command& group, const Daemon& daemon) {
  const Command command =
      group
          .command("rm",
                   "Remove one or more volumes. You cannot remove a volume that is in use by a "
                   "container.",
                   "VOLUME [VOLUME...]")
          .alias("remove");
  bool& force = command.own<bool>();
  command.flag("-f,--force", force, "Force the removal of one or more volumes");
  command.run([&](const Strings& names) -> Result<int> {
    SKEP_TRY(daemon.stay_on_machine());
    bool any_in_use = false;
    Result<int> removed = request_each(names, [&](const std::string& name) {
      Result<Json> answer = daemon.del("/volumes/" + url_escape(name) + (force ? "?force=1" : ""));
      any_in_use |= !answer && answer.error().reason == ErrorReason::volume_in_use;
      return answer;
    });
    if (any_in_use) {
      removed.error().message +=
          "\nStopped containers count too. Remove those in brackets with `skep " +
          (daemon.node ? "--node " + *daemon.node + " " : std::string()) + "rm ID`.";
    }
    return removed;
  });
}

void add_prune(const Command& group, const Daemon& daemon) {
  const Command command = group.command("prune", "Remove unused local volumes");
  PruneOptions& options = command.own<PruneOptions>();
  command.flag("-a,--all", options.all, "Remove all unused volumes, not just anonymous ones");
  command.flag("-f,--force", options.force, "Do not prompt for confirmation");
  command.list("--filter", options.filters, "filter",
               "Provide filter values (e.g. \"label=<label>\")");
  command.run([&](const Strings&) { return prune(options, daemon); });
}

}  // namespace

void add_volume_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("volume", "Manage volumes");
  add_volume_copy_commands(group, daemon);
  add_create(group, daemon);
  add_inspect_of(group, "volume", daemon);
  add_volume_list(group, daemon);
  add_prune(group, daemon);
  add_volume_remove(group, daemon);
  add_cluster_volume_commands(group, daemon);
}

}  // namespace skep::cli
