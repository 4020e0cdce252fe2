// `skep backup`: sets up, makes, lists, checks and deletes the cluster's backups.
// See docs/reference/backups.md.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/feature.hpp"

#include "cli/client/volume_data.hpp"
#include "cli/features.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"
#include "core/base/text.hpp"
#include "core/model/feature_level.hpp"
#include "core/rules/local_volumes.hpp"
#include "features/backup/cli/request.hpp"
#include "features/backup/json.hpp"

namespace skep::backup {
namespace {

using cli::Daemon, cli::say, cli::Strings;

Result<std::vector<Coverage>> read_coverage(const Daemon& daemon) {
  return daemon.get(kBackupsPath + "/volumes").and_then(&decode<std::vector<Coverage>>);
}

Result<cli::VolumeRead> measure(const Daemon& daemon, model::NodeId node, const std::string& name) {
  const cli::VolumeSite site{daemon.on_node(node.str()), "", "", name};
  return cli::read_volume(
      site, "measure?users=ignore", [](std::string_view) { return Status(); }, [](uint64_t) {});
}

// Says how much data the backups gain when the cluster reaches `feature_level`. The managers may be those of
// skep 1.0, which tell less than saves_unasked() needs, so this may count a share too.
Status tell_growth(const Daemon& daemon, int64_t feature_level) {
  constexpr auto kLevel = static_cast<int64_t>(model::FeatureLevel::safe_defaults);
  SKEP_TRY_ASSIGN(const Json swarm, daemon.get("/swarm"));
  if (feature_level < kLevel || cli::integer_at(swarm, "/FeatureLevel") >= kLevel) return {};
  SKEP_TRY_ASSIGN(const Settings settings, read_settings(daemon));
  if (!settings.is_on) return {};
  SKEP_TRY_ASSIGN(const std::vector<Coverage> volumes, read_coverage(daemon));
  Strings lines;
  uint64_t now = 0, more = 0;
  for (const Coverage& one : volumes) {
    now += one.bytes;
    if (one.kind != Item::Kind::local || one.method != Method::none || one.is_lost ||
        (model::names_a_bind(one.name) &&
         (!model::is_data_path(one.name) || model::is_machines_own(one.name))))
      continue;
    const Result<cli::VolumeRead> size = measure(daemon, one.node, one.name);
    if (size) more += size->bytes;
    lines.push_back(
        "  " + Item{.name = one.name, .hostname = one.hostname}.title() + ": " +
        (size ? cli::format_decimal_bytes(size->bytes) : "not counted: " + size.error().message));
  }
  if (lines.empty()) return {};
  say("Once the upgrade is finished, backups also save the local data that has no label. That adds "
      "about " +
      cli::format_decimal_bytes(more) + " to the present " + cli::format_decimal_bytes(now) +
      ", before compression:");
  for (const std::string& line : lines) say(line);
  say("To leave a service's data out, give it the label skep.backup=off.");
  return {};
}

// Warns of each moment whose node has no room for its staging copy. A node that doesn't answer is
// reported by the backup itself.
Status warn_of_long_pauses(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const SavePlan plan,
                  daemon.get(kBackupsPath + "/plan").and_then(&decode<SavePlan>));
  for (const Moment& moment : plan.moments) {
    uint64_t bytes = 0;
    const Step* first = nullptr;
    for (const Step& step : moment.steps) {
      if (!step.reader || !step.obstacle.empty() || moment.services.empty()) continue;
      const auto size = measure(daemon, step.reader, step.item.name);
      if (size) bytes += size->bytes;
      if (size && !first) first = &step;
    }
    if (!first) continue;
    const Result<Json> room = daemon.on_node(first->reader.str()).get(kBackupsPath + "/room");
    const auto free = static_cast<uint64_t>(room ? cli::integer_at(*room, "/Bytes") : INT64_MAX);
    if (bytes <= free) continue;
    const std::string services = model::join(moment.services, ", ");
    say("WARNING: a backup may " +
            (std::ranges::all_of(moment.steps, &Step::is_unasked)
                 ? "leave out the data of " + services
                 : "pause " + services + " for the whole upload") +
            ": the staging copy of " + first->item.title() + " needs " +
            cli::format_decimal_bytes(bytes) + ", and the node can spare " +
            cli::format_decimal_bytes(free),
        stderr);
  }
  return {};
}

void add_init(const cli::Command& group, const Daemon& daemon) {
  struct Options {
    RepositoryFlags repository;
    std::optional<std::string> schedule, keep;
  };
  const cli::Command command = group.command(
      "init", "Turn backups on, or change the settings that you name", "[REPOSITORY]");
  Options& options = command.own<Options>();
  options.repository.add_to(command);
  command.text(
      "--schedule", options.schedule, "string",
      "When to back up, in cron's syntax with an optional time zone (default \"0 3 * * *\")");
  command.text("--keep", options.keep, "string",
               "Which backups to keep (default \"last=3,daily=7,weekly=4,monthly=6\")");
  command.run([&](const Strings& arguments) -> Result<int> {
    SKEP_TRY_ASSIGN(const Repository repository, options.repository.read(arguments));
    if (!arguments.empty() && !options.repository.password_file) {
      SKEP_TRY_ASSIGN(const std::string again, cli::read_hidden_line(STDIN_FILENO, "Repeat it: "));
      if (cli::stripped(again) != repository.password)
        return fail(ErrorKind::invalid, "the two passwords differ; run the command again");
    }
    SKEP_TRY(request_job(daemon, {Action::init, repository, options.schedule, options.keep}));
    SKEP_TRY_ASSIGN(const Settings settings, read_settings(daemon));
    say("The next backup starts at " + second_text(settings.next_run) +
        " (schedule: " + settings.schedule +
        "). `skep backup run` makes one now, and `skep backup volumes` shows what it saves.");
    if (options.keep)
      say("Only " + settings.keep + " is kept. `skep backup prune --dry-run` shows what will go.");
    SKEP_TRY_ASSIGN(const std::vector<Coverage> volumes, read_coverage(daemon));
    std::set<std::string> names;  // a name may be on many nodes
    for (const Coverage& one : volumes) {
      if (one.is_uncovered && names.insert(one.name).second) say(uncovered_text(one.name), stderr);
    }
    if (arguments.empty()) return 0;
    say("Keep the password outside the cluster: skep never shows it, and a restore needs it.");
    if (settings.folder_node) {
      SKEP_TRY_ASSIGN(const Json node, daemon.get("/nodes/" + settings.folder_node.str()));
      say("The folder is on " + cli::text_at(node, "/Description/Hostname") +
          ", so only that manager makes backups.");
    }
    return 0;
  });
}

Result<int> list_entries(const Daemon& daemon, const JobRequest& request,
                         const cli::ListingOptions& listing) {
  SKEP_TRY_ASSIGN(const JobReport report, request_job(daemon, request));
  std::vector<Json> rows;
  for (const auto& [item, copy] : report.entries) {
    rows.push_back({{"Name", item.name},
                    {"Hostname", item.hostname},
                    {"Services", model::join(item.services(), ",")},
                    {"Size", cli::format_decimal_bytes(copy.bytes)},
                    {"Time", second_text(copy.time)}});
  }
  const std::vector<cli::Column> columns = {{"VOLUME", "Name"},
                                            {"NODE", "Hostname"},
                                            {"SERVICES", "Services"},
                                            {"SIZE", "Size"},
                                            {"COPIED", "Time"}};
  SKEP_TRY(cli::print_listing(columns, rows, listing));
  return 0;
}

void add_list(const cli::Command& group, const Daemon& daemon) {
  const cli::Command command =
      group
          .command("ls", "List the backups in the cluster's repository, or in another",
                   "[REPOSITORY]")
          .alias("list");
  RepositoryFlags& flags = command.own<RepositoryFlags>();
  cli::ListingOptions& listing = command.own<cli::ListingOptions>();
  std::optional<std::string>& backup = command.own<std::optional<std::string>>();
  flags.add_to(command);
  command.text("--backup", backup, "string", "List the volumes in the backup with this ID instead");
  command.flag("-q,--quiet", listing.quiet, "Only display IDs");
  command.list_format(listing.format);
  command.run([&](const Strings& arguments) -> Result<int> {
    SKEP_TRY_ASSIGN(const Repository repository, flags.read(arguments));
    if (backup)
      return list_entries(daemon, {.repository = repository, .backups = {*backup}}, listing);
    SKEP_TRY_ASSIGN(const JobReport report, request_job(daemon, {Action::ls, repository}));
    SKEP_TRY_ASSIGN(const Json info, daemon.get("/info"));
    std::vector<Json> rows;
    for (const Listed& one : report.backups) {
      Json& row = rows.emplace_back(encode(one));
      const bool is_own = one.cluster == cli::text_at(info, "/Swarm/Cluster/ID");
      row["Origin"] = one.cluster + (is_own ? " (this one)" : "");
      row["Time"] = second_text(one.time);
      row["State"] = std::string(one.complete ? "complete" : "partial") +
                     (one.pinned ? ", pinned" : "") +
                     (one.stack.empty() ? "" : ", only " + one.stack);
      row["Volumes"] = std::to_string(one.volumes);
      row["Size"] = cli::format_decimal_bytes(one.bytes);
    }
    const std::vector<cli::Column> columns = {{"ID", "ID"},       {"TIME", "Time"},
                                              {"STATE", "State"}, {"VOLUMES", "Volumes"},
                                              {"SIZE", "Size"},   {"CLUSTER", "Origin"}};
    SKEP_TRY(cli::print_listing(columns, rows, listing));
    return 0;
  });
}

// A backup doesn't believe the label of a volume that was made on a worker, so its user is told.
Status warn_of_unrecorded(const Daemon& daemon, const std::vector<Coverage>& volumes) {
  SKEP_TRY_ASSIGN(const Json nodes, daemon.get("/nodes"));
  SKEP_TRY_ASSIGN(const std::string filter,
                  cli::filters_value({"label=" + std::string(kBackupLabel)}));
  for (const Json& node : nodes) {
    if (cli::text_at(node, "/Status/State") != "ready") continue;
    const std::string id = cli::text_at(node, "/ID"),
                      host = cli::text_at(node, "/Description/Hostname");
    const Json list = daemon.on_node(id).get("/volumes?filters=" + filter).value_or(Json());
    for (const Json& volume : cli::array_at(list, "/Volumes")) {
      const std::string name = cli::text_at(volume, "/Name");
      const auto is_known = [&](const Coverage& one) {
        return one.name == name && (!one.node || one.node.str() == id) &&
               one.method != Method::none && !one.is_unasked;
      };
      if (std::ranges::any_of(volumes, is_known) ||
          cli::volume_kind(volume) == cli::VolumeSite::Kind::spare)
        continue;
      say("WARNING: volume " + name + " of " + host +
              " has the label skep.backup, but no administrator has set it through a manager; "
              "repeat its `volume create` with `skep --node " +
              id + "`",
          stderr);
      break;
    }
  }
  return {};
}

Result<int> list_volumes(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const std::vector<Coverage> volumes, read_coverage(daemon));
  std::vector<Json> rows;
  for (const Coverage& one : volumes) {
    Json& row = rows.emplace_back(encode(one));
    const std::string method = cli::text_at(row, "/Method");
    row["Services"] = model::join(one.services, ",");
    if (one.method == Method::none) row["Method"] = "not saved: it has no label skep.backup";
    if (one.is_unasked) row["Method"] = "pause, at most 10 s";
    if (one.has_command) row["Method"] = method + ", after a command";
    if (one.is_lost) row["Method"] = "lost";
    row["CopiedAt"] = one.copied_at ? second_text(one.copied_at) : "";
  }
  const std::vector<cli::Column> columns = {{"VOLUME", "Name"},
                                            {"NODE", "Hostname"},
                                            {"SERVICES", "Services"},
                                            {"BACKUP", "Method"},
                                            {"NEWEST COPY", "CopiedAt"}};
  SKEP_TRY(cli::print_listing(columns, rows, {}));
  std::fflush(stdout);
  // Only an administrator may have the nodes measure their volumes.
  const Status measured = warn_of_long_pauses(daemon);
  if (!measured && measured.error().kind == ErrorKind::denied) return 0;
  SKEP_TRY(measured);
  SKEP_TRY(warn_of_unrecorded(daemon, volumes));
  SKEP_TRY(tell_growth(daemon, static_cast<int64_t>(model::FeatureLevel::safe_defaults)));
  return 0;
}

// Adds a command that is one job, whose arguments are backups. It prints `done` if that isn't empty.
JobRequest& add_job(const cli::Command& command, const Daemon& daemon, Action action,
                    const char* done) {
  JobRequest& request = command.own<JobRequest>();
  request.action = action;
  command.run([&request, &daemon, done](const Strings& arguments) -> Result<int> {
    request.backups = arguments;
    SKEP_TRY_ASSIGN(const JobReport report, request_job(daemon, request));
    if (report.run) say("Backup " + report.run->backup + " is complete.");
    if (*done && !request.dry_run) say(done);
    return 0;
  });
  return request;
}

void add_backup_commands(cli::Command root, const Daemon& daemon) {
  const cli::Command group =
      root.group("backup", "Back up the cluster and its volumes on a schedule");
  add_init(group, daemon);
  add_list(group, daemon);
  add_restore_command(group, daemon);
  group.command("volumes", "List the volumes, and how each is backed up").run([&](const Strings&) {
    return list_volumes(daemon);
  });
  add_job(group.command("run", "Make a backup now"), daemon, Action::run, "");
  const cli::Command check = group.command("check", "Check the repository for damage");
  check.flag("--read-data", add_job(check, daemon, Action::check, "No damage was found.").read_data,
             "Also download all data, and verify its checksums");
  const cli::Command rm =
      group.command("rm", "Delete backups, and free their space", "BACKUP [BACKUP...]")
          .alias("remove");
  rm.flag("-f,--force", add_job(rm, daemon, Action::rm, "").force,
          "Also delete the cluster's last complete backup");
  const cli::Command prune = group.command(
      "prune", "Delete now what the retention doesn't keep, and what failed runs left");
  prune.flag(
      "--dry-run",
      add_job(prune, daemon, Action::prune, "The repository has only what is to be kept.").dry_run,
      "Only show the backups that would be deleted");
  add_job(
      group.command("pin", "Keep backups for good, whatever the retention", "BACKUP [BACKUP...]"),
      daemon, Action::pin, "Pinned. Only `skep backup unpin` lets it go.");
  add_job(group.command("unpin", "Leave backups to the retention again", "BACKUP [BACKUP...]"),
          daemon, Action::unpin, "Unpinned. The next backup may delete it.");
  group.command("inspect", "Display the settings, and how the last backups went")
      .run([&](const Strings&) -> Result<int> {
        SKEP_TRY_ASSIGN(const Json settings, daemon.get(kBackupsPath));
        std::puts(cli::indented(settings).c_str());
        return 0;
      });
  group.command("off", "Stop making backups, and forget the repository's credentials")
      .run([&](const Strings&) -> Result<int> {
        SKEP_TRY(daemon.del(kBackupsPath));
        say("Backups are off. Nothing was deleted from the repository.");
        return 0;
      });
}

constexpr char kExamples[] = R"text(
# Back up to a bucket every night
skep backup init --password-file password.txt --env-file s3.env s3:s3.example.com/backups
# Change the schedule and the retention
skep backup init --schedule '30 2 * * * Europe/Berlin' --keep daily=14,monthly=12
# Make a backup now
skep backup run
# List the backups in the cluster's repository
skep backup ls
# Put the newest backup of a volume in the place of its data
skep backup restore --volume shop_db --replace
# Fill a staging copy with the data of two days ago
skep backup restore --volume shop_db --as staging_db --at 48h
# Bring everything back, on a new cluster
skep backup restore --all --password-file password.txt --env-file s3.env s3:s3.example.com/backups
# See which volumes are saved, and how
skep backup volumes
# Download and verify everything in the repository
skep backup check --read-data
# Delete one backup
skep backup rm 4f2a91c0
# Make room in a full repository, after lowering --keep
skep backup prune
# Keep the backup from before a migration
skep backup pin 4f2a91c0
# Let it go again
skep backup unpin 4f2a91c0
# See the settings, and when the next backup is due
skep backup inspect
# Make no more backups; those in the repository stay
skep backup off
)text";

}  // namespace

constinit const CliFeature kCli = {.add_commands = &add_backup_commands,
                                   .examples = kExamples,
                                   .save_stack = &save_stack,
                                   .before_upgrade = &tell_growth};

}  // namespace skep::backup
