// `skep backup restore`: asks for the job, and waits for the services as a deploy does.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include "cli/clock.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/output/converge.hpp"
#include "cli/output/terminal.hpp"
#include "cli/stack/watch.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "core/base/units.hpp"
#include "core/rules/mounts.hpp"
#include "features/backup/cli/request.hpp"
#include "features/backup/json.hpp"

namespace skep::backup {
namespace {

using cli::Daemon, cli::now, cli::say, cli::Strings, cli::task_filters, cli::text_at;
using cli::ProgressEnd, cli::WaitOptions;

// Prints what the user can do if the service `name` lacks its image.
Status explain_failed_start(const Daemon& daemon, const std::string& name) {
  SKEP_TRY_ASSIGN(const std::string filters, task_filters({}, "service", {name}));
  SKEP_TRY_ASSIGN(const Json tasks, daemon.get("/tasks?fold=1&filters=" + filters));
  for (const Json& task : tasks) {
    const Strings image = model::split(text_at(task, "/Spec/ContainerSpec/Image"), '@');
    if (image.size() != 2 || text_at(task, "/Status/State") != "rejected") continue;
    say(fmt::format("{0} is pinned to its image's digest. If the registry no longer has that, run "
                    "`skep service update --image {1} {0}`, or deploy its stack again.",
                    name, image[0]),
        stderr);
    break;
  }
  return {};
}

// Waits as a deploy does for the services `names`, except for jobs and those that don't exist.
Result<ProgressEnd> await_restored(const Daemon& daemon, const Strings& names,
                                   const WaitOptions& wait) {
  SKEP_TRY_ASSIGN(const Json services, daemon.get("/services"));
  // An earlier update's failure isn't the restore's.
  cli::Awaited awaited{.options = "&monitor=1&ignore-updates=1"};
  for (const Json& service : services) {
    const std::string name = text_at(service, "/Spec/Name");
    if (!service.contains("JobStatus") && std::ranges::count(names, name) > 0)
      awaited.names.insert(name);
  }
  awaited.shown = awaited.names;
  SKEP_TRY_ASSIGN(const Json before, cli::read_progress(daemon, ""));
  awaited.since = text_at(before, "/Now");
  SKEP_TRY_ASSIGN(const cli::Watched watched, cli::watch_services(daemon, awaited, wait));
  if (watched.end == cli::Watched::End::up) return ProgressEnd::succeeded;
  say("What was restored stays. `skep status` lists the services that aren't up.", stderr);
  if (watched.end == cli::Watched::End::interrupted) return ProgressEnd::waiting;
  SKEP_TRY(explain_failed_start(daemon, watched.culprit));
  return fail(ErrorKind::conflict, watched.failure);
}

struct RestoreFlags {
  WaitOptions wait;
  RepositoryFlags repository;
  std::optional<std::string> backup, at, stack, volume, as;
  Strings substitutes;
  bool all = false, replace = false, skip = false, allow_empty = false, abandon = false;
};

// Reads a time as `backup ls` prints it, or a shorter form, or an age. A time stands for the end of its
// day, minute or second, so that it includes a backup that is listed with it.
Result<model::WallTime> parse_moment(std::string text) {
  if (const auto days = model::parse_number<uint16_t>(text.substr(0, text.size() - 1));
      days && text.ends_with('d'))
    text = std::to_string(*days * 24) + "h";
  if (const auto age = model::parse_duration(text); age && age->count() > 0) return now() + -*age;
  if (const auto exact = model::parse_time(text); exact && *exact) return *exact;
  if (text.ends_with(" UTC")) text.resize(text.size() - 4);
  constexpr std::string_view kLatest = "0000-00-00T23:59:59.999999999Z";
  if (text.size() == 10 || text.size() == 16 || text.size() == 19) {
    const std::string whole =
        model::replace_all(text, " ", "T") + std::string(kLatest.substr(text.size()));
    if (const auto time = model::parse_time(whole)) return *time;
  }
  return fail(
      ErrorKind::invalid,
      "--at takes a time in UTC, such as 2026-08-04 or '2026-08-04 15:30', or an age such as 48h");
}

// Needs no job and no repository, because those may be why the restore has failed.
Result<int> abandon_restores(const Daemon& daemon, const RestoreFlags& flags,
                             const Strings& arguments) {
  if (flags.all || flags.stack || flags.volume || flags.backup || flags.at || flags.as ||
      flags.replace || flags.skip || flags.allow_empty || !flags.substitutes.empty() ||
      !arguments.empty())
    return fail(ErrorKind::invalid,
                "--abandon ends all unfinished restores, and restores nothing; give it alone");
  SKEP_TRY_ASSIGN(
      const auto marks,
      daemon.get(kBackupsPath + "/restores").and_then(&decode<std::vector<RestoreMark>>));
  if (std::ranges::any_of(marks, &RestoreMark::is_running))
    return fail(ErrorKind::busy,
                "a restore is still running, and only one that has failed can be abandoned; "
                "`skep status` shows when it has ended");
  if (marks.empty()) say("No restore is unfinished.");
  for (const RestoreMark& mark : marks) {
    if (!flags.wait.dry_run) SKEP_TRY(daemon.del("/skep/v1/volume-leases/" + mark.id));
    say(fmt::format("{} the restore of {}. These volumes may have a mix of old and restored data.",
                    flags.wait.dry_run ? "Would abandon" : "Abandoned",
                    model::join(mark.volumes, ", ")));
  }
  return 0;
}

Result<JobRequest> restore_request(const RestoreFlags& flags, const Strings& arguments) {
  if (flags.all + flags.stack.has_value() + flags.volume.has_value() != 1 || flags.stack == "" ||
      flags.volume == "")
    return fail(ErrorKind::invalid, "give one of --all, --stack NAME and --volume NAME");
  if (flags.replace && flags.skip)
    return fail(ErrorKind::invalid, "--replace and --skip-existing exclude each other");
  if (flags.backup && flags.at)
    return fail(ErrorKind::invalid, "--backup and --at exclude each other");
  if (flags.as && (!flags.volume || flags.as->empty()))
    return fail(ErrorKind::invalid, "--as takes a new name for the one volume that --volume names");
  if (!arguments.empty() && model::is_alphanumeric(arguments[0]))
    return fail(ErrorKind::invalid,
                arguments[0] + " isn't a repository; if it is a backup's ID, write --backup " +
                    arguments[0]);
  JobRequest request{.action = Action::restore,
                     .wish = {.stack = flags.stack.value_or(""),
                              .volume = flags.volume.value_or(""),
                              .as = flags.as.value_or(""),
                              .allow_empty = flags.allow_empty},
                     .existing = flags.replace ? Existing::replace
                                 : flags.skip  ? Existing::skip
                                               : Existing::refuse,
                     .dry_run = flags.wait.dry_run};
  if (std::string& path = request.wish.volume; path.starts_with('/'))
    path = model::clean_path(path);
  if (flags.backup) request.backups = {*flags.backup};
  if (flags.at) {
    SKEP_TRY_ASSIGN(request.at, parse_moment(*flags.at));
  }
  for (const std::string& text : flags.substitutes) {
    const Strings names = model::split(text, '=');
    if (names.size() != 2)
      return fail(ErrorKind::invalid, "--substitute takes two host names: OLD=NEW");
    request.wish.substitutes[names[0]] = names[1];
  }
  SKEP_TRY_ASSIGN(request.repository, flags.repository.read(arguments));
  return request;
}

Result<int> restore(const Daemon& daemon, const RestoreFlags& flags, const Strings& arguments) {
  if (flags.abandon) return abandon_restores(daemon, flags, arguments);
  SKEP_TRY_ASSIGN(const JobRequest request, restore_request(flags, arguments));
  SKEP_TRY_ASSIGN(const JobReport report, request_job(daemon, request));
  for (const std::string& text : report.left_out) say("Not restored: " + text + ".", stderr);
  if (!report.starting.empty() && !flags.wait.detach) {
    SKEP_TRY_ASSIGN(const ProgressEnd end, await_restored(daemon, report.starting, flags.wait));
    if (end == ProgressEnd::waiting) return cli::kInterruptedCode;
  }
  return report.left_out.empty() ? 0 : 1;
}

}  // namespace

void add_restore_command(const cli::Command& group, const Daemon& daemon) {
  const cli::Command command =
      group.command("restore", "Bring back a volume, a stack or everything", "[REPOSITORY]");
  RestoreFlags& flags = command.own<RestoreFlags>();
  command.flag("--all", flags.all, "Restore everything, as on new machines");
  command.text("--stack", flags.stack, "string", "Restore this stack, with all that it uses");
  command.text("--volume", flags.volume, "string",
               "Restore this volume or bound folder (NAME or NAME@NODE)");
  command.text("--as", flags.as, "string", "Fill this volume in its place (NAME or NAME@NODE)");
  command.text("--backup", flags.backup, "string",
               "The backup's ID (default: the newest that fits)");
  command.text(
      "--at", flags.at, "time",
      "Take the newest backup up to this time in UTC (2026-08-04 15:30), or this long ago (48h)");
  command.flag("--replace", flags.replace, "Overwrite volumes that have data");
  command.flag("--skip-existing", flags.skip, "Leave volumes that have data as they are");
  command.flag("--allow-empty", flags.allow_empty, "Also start services whose data has no backup");
  command.list("--substitute", flags.substitutes, "list",
               "Choose the node that replaces a lost one (OLD=NEW)");
  command.flag("--abandon", flags.abandon, "Let tasks start after a restore has failed");
  command.flag("--dry-run", flags.wait.dry_run, "Only show what would be restored, and where");
  flags.wait.declare(command);
  flags.repository.add_to(command);
  command.run([&](const Strings& arguments) { return restore(daemon, flags, arguments); });
}

}  // namespace skep::backup
