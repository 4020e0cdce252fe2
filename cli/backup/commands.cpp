// `skep backup`: sets up, makes, lists and checks the cluster's backups. The commands only send
// requests, so the user's machine needs no restic. See docs/reference/cluster-backups.md.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/commands.hpp"

#include <nlohmann/json.hpp>
#include <set>

#include "cli/backup/job.hpp"
#include "cli/output/listing.hpp"
#include "cli/output/terminal.hpp"
#include "cli/values.hpp"

namespace skep::cli {
namespace {

void add_backup_init(const Command& group, const Daemon& daemon) {
  struct Options {
    RepositoryFlags repository;
    std::optional<std::string> schedule, keep;
  };
  const Command command = group.command(
      "init", "Turn backups on, or change the settings that you name", "[REPOSITORY]");
  Options& options = command.own<Options>();
  options.repository.add_to(command);
  command.text(
      "--schedule", options.schedule, "string",
      "When to back up, in cron's syntax with an optional time zone (default \"0 3 * * *\")");
  command.text("--keep", options.keep, "string",
               "Which backups to keep (default \"last=3,daily=7,weekly=4,monthly=6\")");
  command.run([&](const Strings& arguments) -> Result<int> {
    SKEP_TRY_ASSIGN(Json request, job_request("init", options.repository, arguments));
    if (!arguments.empty() && !options.repository.password_file) {
      SKEP_TRY_ASSIGN(const std::string again, read_hidden_line(STDIN_FILENO, "Repeat it: "));
      if (stripped(again) != text_at(request, "/Repository/Password"))
        return fail(ErrorKind::invalid, "the two passwords differ; run the command again");
    }
    if (options.schedule) request["Schedule"] = *options.schedule;
    if (options.keep) request["Keep"] = *options.keep;
    SKEP_TRY(request_job(daemon, request));
    SKEP_TRY_ASSIGN(const Json settings, daemon.get(kBackupsPath));
    say("The next backup starts at " + backup_time_text(text_at(settings, "/NextRun")) +
        " (schedule: " + text_at(settings, "/Schedule") +
        "). `skep backup volumes` shows what it saves.");
    SKEP_TRY_ASSIGN(const Json survey, survey_volumes(daemon));
    warn_of_unsaved(survey);
    if (arguments.empty()) return 0;
    say("Keep the password outside the cluster: skep never shows it, and a restore needs it.");
    if (const std::string id = text_at(settings, "/FolderNode"); !id.empty()) {
      SKEP_TRY_ASSIGN(const Json node, daemon.get("/nodes/" + id));
      say("The folder is on " + text_at(node, "/Description/Hostname") +
          ", so only that manager makes backups.");
    }
    return 0;
  });
}

void add_backup_list(const Command& group, const Daemon& daemon) {
  const Command command =
      group
          .command("ls", "List the backups in the cluster's repository, or in another",
                   "[REPOSITORY]")
          .alias("list");
  RepositoryFlags& repository = command.own<RepositoryFlags>();
  ListingOptions& listing = command.own<ListingOptions>();
  repository.add_to(command);
  command.flag("-q,--quiet", listing.quiet, "Only display IDs");
  command.list_format(listing.format);
  command.run([&](const Strings& arguments) -> Result<int> {
    SKEP_TRY_ASSIGN(const Json request, job_request("ls", repository, arguments));
    SKEP_TRY_ASSIGN(const Json backups, request_job(daemon, request));
    std::vector<Json> rows(backups.begin(), backups.end());
    SKEP_TRY_ASSIGN(const Json info, daemon.get("/info"));
    for (Json& row : rows) {
      const std::string cluster = text_at(row, "/Cluster");
      row["Origin"] =
          cluster + (cluster == text_at(info, "/Swarm/Cluster/ID") ? " (this one)" : "");
      row["Time"] = backup_time_text(text_at(row, "/Time"));
      row["State"] = flag_at(row, "/Complete") ? "complete" : "partial";
      row["Volumes"] = std::to_string(integer_at(row, "/Volumes"));
      row["Size"] = format_decimal_bytes(static_cast<uint64_t>(integer_at(row, "/Bytes")));
    }
    const std::vector<Column> columns = {{"ID", "ID"},       {"TIME", "Time"},
                                         {"STATE", "State"}, {"VOLUMES", "Volumes"},
                                         {"SIZE", "Size"},   {"CLUSTER", "Origin"}};
    SKEP_TRY(print_listing(columns, rows, listing));
    return 0;
  });
}

Result<int> list_backup_volumes(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(const Json survey, survey_volumes(daemon));
  for (const Json& node : array_at(survey, "/Nodes")) {
    if (node.contains("Error")) say("WARNING: " + text_at(node, "/Error"), stderr);
  }
  std::vector<Json> rows;
  for (Json row : array_at(survey, "/Volumes")) {
    row["Services"] = model::join(array_at(row, "/Services").get<Strings>(), ",");
    const std::string method = text_at(row, "/Method");
    if (method.empty()) row["Method"] = "not saved: it has no label skep.backup";
    if (row.contains("Commands")) row["Method"] = method + ", after a command";
    if (text_at(row, "/Name").starts_with('/') && method != "off")
      row["Method"] = "not saved: it is a bind mount; use a volume instead";
    rows.push_back(std::move(row));
  }
  const std::vector<Column> columns = {
      {"VOLUME", "Name"}, {"NODE", "Hostname"}, {"SERVICES", "Services"}, {"BACKUP", "Method"}};
  SKEP_TRY(print_listing(columns, rows, {}));
  return 0;
}

}  // namespace

Result<Json> job_request(const char* action, const RepositoryFlags& flags,
                         const Strings& arguments) {
  Json request = {{"Action", action}};
  if (!arguments.empty()) {
    SKEP_TRY_ASSIGN(request["Repository"], flags.read(arguments[0]));
  } else if (flags.password_file || flags.env_file || flags.ssh_key || flags.known_hosts ||
             flags.ca) {
    return fail(ErrorKind::invalid, "name the repository that these credentials are for");
  }
  return request;
}

void warn_of_unsaved(const Json& survey) {
  std::set<std::string> lines;  // a name may be on many nodes
  for (const Json& volume : array_at(survey, "/Volumes")) {
    const std::string name = text_at(volume, "/Name"), method = text_at(volume, "/Method");
    if (name.starts_with('/') && method != "off") {
      lines.insert(name + ". It is a bind mount; use a volume instead.");
    } else if (method.empty()) {
      lines.insert(name + ". Give its service the label skep.backup=pause, or skep.backup=off.");
    }
  }
  for (const std::string& line : lines) say("Not saved: " + line, stderr);
}

std::string backup_time_text(const std::string& time) {
  return model::replace_all(time.substr(0, 19), "T", " ") + " UTC";
}

void add_backup_commands(Command root, const Daemon& daemon) {
  const Command group = root.group("backup", "Back up the cluster and its volumes on a schedule");
  add_backup_init(group, daemon);
  add_backup_list(group, daemon);
  add_backup_restore(group, daemon);
  group.command("volumes", "List the volumes, and how each is backed up").run([&](const Strings&) {
    return list_backup_volumes(daemon);
  });
  group.command("run", "Make a backup now").run([&](const Strings&) -> Result<int> {
    SKEP_TRY_ASSIGN(const Json made, request_job(daemon, Json{{"Action", "run"}}));
    say("Backup " + text_at(made, "/ID") + " is complete.");
    return 0;
  });
  const Command check = group.command("check", "Check the repository for damage");
  bool& reads_data = check.own<bool>();
  check.flag("--read-data", reads_data, "Also download all data, and verify its checksums");
  check.run([&](const Strings&) -> Result<int> {
    SKEP_TRY(request_job(daemon, Json{{"Action", "check"}, {"ReadData", reads_data}}));
    say("No damage was found.");
    return 0;
  });
  group.command("inspect", "Display the settings, and how the last backup went")
      .run([&](const Strings&) -> Result<int> {
        SKEP_TRY_ASSIGN(const Json settings, daemon.get(kBackupsPath));
        std::puts(indented(settings).c_str());
        return 0;
      });
  group.command("off", "Stop making backups, and forget the repository's credentials")
      .run([&](const Strings&) -> Result<int> {
        SKEP_TRY(daemon.del(kBackupsPath));
        say("Backups are off. Nothing was deleted from the repository.");
        return 0;
      });
  const Command job = group.command("job", "Do the work of a backup command, for skepd");
  job.hide();
  job.run([&](const Strings&) -> Result<int> { return serve_job(daemon); });
}

}  // namespace skep::cli
