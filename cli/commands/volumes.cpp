// `skep volume`: manages one node's volumes, with docker's syntax. Like the daemon, it explicitly
// rejects docker's cluster volume features.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "cli/commands/commands.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"

namespace skep::cli {
namespace {

constexpr const char* kClusterVolumes = "cluster volumes";

// Converts "k=v" or "k" items to an object.
Json object_of(const Words& pairs) {
  Json object = Json::object();
  for (const std::string& pair : pairs) {
    const size_t equals = std::min(pair.find('='), pair.size());
    object[pair.substr(0, equals)] = equals < pair.size() ? pair.substr(equals + 1) : "";
  }
  return object;
}

struct VolumeCreateOptions {
  std::optional<std::string> driver;
  Words labels;
  Words options;
};

Result<int> create(const VolumeCreateOptions& options, const Words& names, const Session& session) {
  for (const std::string& label : options.labels) {
    if (!label.starts_with('=')) continue;
    return fail(ErrorKind::invalid, "invalid argument \"" + label +
                                        "\" for \"--label\" flag: invalid label '" + label +
                                        "': empty name");
  }
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  Json request = {{"Name", names.empty() ? "" : names[0]},
                  {"Driver", options.driver.value_or("local")},
                  {"DriverOpts", object_of(options.options)},
                  {"Labels", object_of(options.labels)}};
  SKEP_TRY_ASSIGN(const Json made, daemon.post("/volumes/create", request));
  std::printf("%s\n", text_at(made, "/Name").c_str());
  return 0;
}

struct VolumeListOptions {
  ListingOptions listing;
  Words filters;
};

Result<int> list(const VolumeListOptions& options, const Session& session) {
  SKEP_TRY_ASSIGN(const std::string filters, filters_value(options.filters));
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  SKEP_TRY_ASSIGN(Json answer, daemon.get("/volumes?filters=" + filters));
  Json volumes = array_at(answer, "/Volumes");
  std::sort(volumes.begin(), volumes.end(), [](const Json& a, const Json& b) {
    return natural_less(text_at(a, "/Name"), text_at(b, "/Name"));
  });
  std::vector<Json> rows;
  for (const Json& volume : volumes) {
    const std::string name = text_at(volume, "/Name");
    if (options.listing.quiet && !options.listing.format) std::printf("%s\n", name.c_str());
    // docker fills in the N/A fields only for cluster volumes or for `system df`.
    rows.push_back({{"Availability", "N/A"},
                    {"Driver", text_at(volume, "/Driver")},
                    {"Group", "N/A"},
                    {"Labels", labels_text(value_at(volume, "/Labels"))},
                    {"Links", "N/A"},
                    {"Mountpoint", text_at(volume, "/Mountpoint")},
                    {"Name", name},
                    {"Scope", text_at(volume, "/Scope")},
                    {"Size", "N/A"},
                    {"Status", "N/A"}});
  }
  if (options.listing.quiet && !options.listing.format) return 0;
  const std::vector<Column> columns = {{"DRIVER", "Driver"}, {"VOLUME NAME", "Name"}};
  SKEP_TRY(print_listing(columns, rows, options.listing));
  return 0;
}

Result<int> remove(bool force, const Words& names, const Session& session) {
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
  std::optional<Error> failure;
  for (const std::string& name : names) {
    const Result<Json> gone =
        daemon.del("/volumes/" + url_escape(name) + (force ? "?force=1" : ""));
    if (gone) {
      std::printf("%s\n", name.c_str());
    } else if (failure) {
      failure->message += "\n" + gone.error().message;
    } else {
      failure = gone.error();
    }
  }
  if (failure) return fail(*failure);
  return 0;
}

struct PruneOptions {
  bool all = false;
  bool force = false;
  Words filters;
};

Result<int> prune(const PruneOptions& options, const Session& session) {
  Words filters = options.filters;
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
  SKEP_TRY_ASSIGN(const Daemon daemon, session.daemon());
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

// These options are parsed, so the error is about the feature and not an unknown flag.
void add_cluster_options(const Command& command) {
  for (const char* name :
       {"--availability", "--group", "--limit-bytes", "--required-bytes", "--scope", "--secret",
        "--sharing", "--topology-preferred", "--topology-required", "--type"}) {
    command.unbuilt(name, "string", kClusterVolumes);
  }
}

void add_create(const Command& group, const Session& session) {
  const Command command =
      group.command("create", "Create a volume", {.usage = "[VOLUME]", .min = 0, .max = 1});
  VolumeCreateOptions& options = command.own<VolumeCreateOptions>();
  command.text("-d,--driver", options.driver, "string",
               "Specify volume driver name (default \"local\")");
  command.list("--label", options.labels, "list", "Set metadata for a volume");
  command.list("-o,--opt", options.options, "map", "Set driver specific options");
  add_cluster_options(command);
  command.run([&](const Words& names) { return create(options, names, session); });
}

void add_volume_list(const Command& group, const Session& session) {
  const Command command = group.command("ls", "List volumes", {}).alias("list");
  VolumeListOptions& options = command.own<VolumeListOptions>();
  command.flag("-q,--quiet", options.listing.quiet, "Only display volume names");
  command.filters(options.filters);
  command.unbuilt("--cluster", "", kClusterVolumes);
  command.text("--format", options.listing.format, "string",
               "Format output: 'table', 'table TEMPLATE', 'json', or a Go template");
  command.run([&](const Words&) { return list(options, session); });
}

void add_volume_remove(const Command& group, const Session& session) {
  struct Options {
    bool force = false;
  };
  const Command command =
      group
          .command("rm",
                   "Remove one or more volumes. You cannot remove a volume that is in use by a "
                   "container.",
                   {.usage = "VOLUME [VOLUME...]", .min = 1, .max = Positionals::kAnyNumber})
          .alias("remove");
  Options& options = command.own<Options>();
  command.flag("-f,--force", options.force, "Force the removal of one or more volumes");
  command.run([&](const Words& names) { return remove(options.force, names, session); });
}

void add_prune(const Command& group, const Session& session) {
  const Command command = group.command("prune", "Remove unused local volumes", {});
  PruneOptions& options = command.own<PruneOptions>();
  command.flag("-a,--all", options.all, "Remove all unused volumes, not just anonymous ones");
  command.flag("-f,--force", options.force, "Do not prompt for confirmation");
  command.list("--filter", options.filters, "filter",
               "Provide filter values (e.g. \"label=<label>\")");
  command.run([&](const Words&) { return prune(options, session); });
}

}  // namespace

void add_volume_commands(Command root, const Session& session) {
  const Command group = root.group("volume", "Manage volumes");
  add_create(group, session);
  add_inspect_of(group, "volume", session);
  add_volume_list(group, session);
  add_prune(group, session);
  add_volume_remove(group, session);
  const Command update =
      group.command("update", "Update a volume (cluster volumes only); not implemented yet",
                    {.usage = "[VOLUME]", .min = 1, .max = 1});
  update.hide();
  auto& availability = update.own<std::optional<std::string>>();
  update.text("--availability", availability, "string",
              "Cluster Volume availability (\"active\", \"pause\", \"drain\")");
  update.run([](const Words&) -> Result<int> {
    return fail(ErrorKind::unimplemented, "not implemented yet: cluster volumes (volume update)");
  });
}

}  // namespace skep::cli
