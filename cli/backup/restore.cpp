// `skep backup restore`: the command, and the job that does its work on a manager.
//
// skepd plans the restore (daemon/api/skep/restores.cpp). The job checks every volume, fills them,
// and only then has skepd create the services. A node swaps a volume's files in only when they are
// complete, so an interrupted restore leaves no half-filled volume. restic takes no lock here, so
// that a drill never holds up the backups of the live cluster.
//
// Several volumes can't be swapped at once. So the job first marks the restore as unfinished, which
// keeps their tasks from starting even if the job dies.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>
#include <sys/socket.h>

#include <future>
#include <nlohmann/json.hpp>
#include <set>

#include "cli/backup/job.hpp"
#include "cli/client/volume_data.hpp"
#include "cli/commands/task_rows.hpp"
#include "cli/output/converge.hpp"
#include "cli/output/terminal.hpp"
#include "cli/stack/rollout.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/model/backups.hpp"
#include "core/rules/image_reference.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/sockets.hpp"

namespace skep::cli {
namespace {

// Set by skep: Marks a volume that `skep backup restore` has filled. The value is the id of restic's
// snapshot, by which a repeated restore sees that the volume is done.
constexpr const char* kRestoredLabel = "skep.restored";

// The backup that is being restored.
struct ChosenBackup {
  std::string id;
  Json index;         // its backup.json
  std::string state;  // the cluster's snapshot
  Json plan;
  std::set<std::string> restored{};  // the volumes that have its data once the restore has ended
};

// Asks skepd for the plan. If `backup` has one already, has skepd carry it out.
Result<Json> merge_state(const BackupJob& job, const ChosenBackup& backup) {
  Json head = value_at(job.request, "/Wish");
  head["Volumes"] = array_at(backup.index, "/Volumes");
  if (!backup.plan.is_null()) head["Filled"] = array_at(backup.plan, "/Targets");
  SKEP_TRY_ASSIGN(const Response answer,
                  job.daemon.call(Method::post, "/skep/v1/snapshot/merge",
                                  compact(head) + "\n" + backup.state, {.timeout = {}}));
  return parse_json<Json>(answer.body);
}

// The ids of the backups that the user may mean, the newest first.
Result<Strings> candidate_backups(const BackupJob& job) {
  SKEP_TRY_ASSIGN(const Json all, list_backups(job.restic));
  const std::string asked = text_at(job.request, "/Backup"), own = text_at(job.request, "/Cluster");
  std::map<std::string, Strings> by_cluster;
  for (const Json& one : all) {
    if (!asked.empty() && asked != text_at(one, "/ID")) continue;
    Strings& ids = by_cluster[text_at(one, "/Cluster")];
    ids.insert(ids.begin(), text_at(one, "/ID"));
  }
  if (by_cluster.size() == 1) return by_cluster.begin()->second;
  // A new cluster's first backups are empty, and must not hide those of the lost one.
  const Json& wish = value_at(job.request, "/Wish");
  if (by_cluster.contains(own) && (wish.contains("Stack") || wish.contains("Volume")))
    return by_cluster[own];
  if (by_cluster.empty())
    return fail(ErrorKind::not_found, "the repository has no such backup; see `skep backup ls`");
  return fail(ErrorKind::conflict,
              "the repository has backups of several clusters; choose one from `skep backup ls` "
              "with --backup");
}

// Finds the newest backup that has what the user asks for. A stack may have been removed days ago.
Result<ChosenBackup> choose_backup(const BackupJob& job) {
  SKEP_TRY_ASSIGN(const Strings ids, candidate_backups(job));
  Result<Json> plan;
  for (const std::string& id : ids) {
    job_progress("Reading backup " + id);
    ChosenBackup backup{id};
    SKEP_TRY_ASSIGN(backup.index, read_backup(job.restic, id));
    SKEP_TRY_ASSIGN(backup.state, job.restic.run({"dump", "--no-lock", id, "/cluster.snapshot"}));
    plan = merge_state(job, backup);
    if (!plan && plan.error().kind == ErrorKind::not_found) continue;
    SKEP_TRY_ASSIGN(backup.plan, plan);
    return backup;
  }
  SKEP_TRY_ASSIGN(const Json all, list_backups(job.restic));
  if (all.size() > ids.size())
    plan.error().message += fmt::format(
        " among the {} searched; choose another from `skep backup ls` with --backup", ids.size());
  return fail(plan.error());
}

// Posts one file of a snapshot to `path`, and shows the progress after `label`.
Status upload_from_backup(const Restic& restic, const Strings& file, const Daemon& daemon,
                          const std::string& path, const std::string& label) {
  return restic.read({"dump", "--no-lock", file[0], file[1]}, [&](int pipe) -> Status {
    constexpr size_t kChunkBytes = 1 << 20;
    SKEP_TRY_ASSIGN(os::SocketPair ends, os::socket_pair(SOCK_STREAM));
    std::future<Result<Json>> upload = std::async(std::launch::async, [&] {
      const Descriptor reader = std::move(ends.ours);
      return daemon.upload_file(path, reader.get());
    });
    uint64_t sent = 0;
    for (Connection writer(std::move(ends.theirs));;) {
      SKEP_TRY_ASSIGN(const std::string chunk,
                      os::read_up_to(pipe, kChunkBytes, "restic's output"));
      if (chunk.empty() || !writer.send(chunk)) break;  // the upload has the reason
      job_progress(label + ": " + format_decimal_bytes(sent += chunk.size()));
    }
    SKEP_TRY(upload.get());
    return {};
  });
}

// A volume that the restore will fill.
struct Refill {
  Json saved;  // its entry in backup.json
  VolumeSite site;
  std::string query = "users=stop&plain=1";

  std::string title() const {
    const bool of_cluster = site.kind == VolumeSite::Kind::cluster;
    return "volume " + site.name + (of_cluster ? "" : " on " + site.hostname);
  }
};

// The settings with which a missing volume is created. Those in the backup were reported by a
// worker, and could name any folder of the new node. So the driver comes from the service's spec.
Result<Json> settings_for(const Refill& volume, const Json& target) {
  Json settings = value_at(target, "/Driver");
  if (settings.is_null() && text_at(volume.saved, "/Kind") != "local") {
    return fail(ErrorKind::conflict, "create " + volume.title() + " first; its settings were " +
                                         compact(value_at(volume.saved, "/Settings")));
  }
  const std::string quota = text_at(volume.saved, "/Settings/DriverOpts/size");
  if (settings.is_null() && !quota.empty()) settings["DriverOpts"]["size"] = quota;
  const Json& labels = value_at(volume.saved, "/Settings/Labels");
  settings["Labels"] = labels.is_object() ? labels : Json::object();
  for (const char* label : {"skep.spare-copy", kRestoredLabel}) settings["Labels"].erase(label);
  return settings;
}

// Checks that the plan's `target` can be filled, and adds it to `refills` unless its data is kept.
Status check_refill(const BackupJob& job, ChosenBackup& backup, const Json& target,
                    std::vector<Refill>& refills) {
  Refill volume;
  volume.saved =
      array_at(backup.index, "/Volumes").at(static_cast<size_t>(integer_at(target, "/Index")));
  const std::string name = text_at(volume.saved, "/Name"), node = text_at(target, "/Node");
  const std::string snapshot = text_at(volume.saved, "/Snapshot");
  SKEP_TRY_ASSIGN(volume.site, node.empty() ? find_volume(job.daemon, std::nullopt, name)
                                            : volume_on(job.daemon, node, name));
  const bool replaces = flag_at(job.request, "/Replace");
  if (replaces) volume.query += "&replace=1";
  std::string check = volume.query;
  Json settings;
  if (!volume.site.exists()) {
    SKEP_TRY_ASSIGN(settings, settings_for(volume, target));
    check += "&like=" + url_escape(compact(settings));
  }
  settings["Labels"][kRestoredLabel] = snapshot;
  volume.query += "&like=" + url_escape(compact(settings));
  const std::string room = fmt::format("&bytes={}", integer_at(volume.saved, "/Bytes"));
  const Status free = check_restore(job.daemon, volume.site, check + room);
  if (free) refills.push_back(volume);
  if (free || replaces || free.error().kind != ErrorKind::conflict) return free;
  // The conflict is about existing data if the permission to replace that resolves it.
  SKEP_TRY(check_restore(job.daemon, volume.site, check + "&replace=1"));
  const Json present = parse_json<Json>(volume.site.settings);
  const bool is_done = text_at(present, std::string("/Labels/") + kRestoredLabel) == snapshot;
  // The spare copy that a move has left behind may be months older than the backup.
  const bool is_spare = volume.site.kind == VolumeSite::Kind::spare;
  if (is_spare || (!is_done && !flag_at(job.request, "/KeepData"))) {
    return fail(ErrorKind::conflict, volume.title() + " has data; add --replace to overwrite it" +
                                         (is_spare ? "" : ", or --keep to use it as it is"));
  }
  if (is_done) backup.restored.insert(name);
  job_says("Keeping " + volume.title() + (is_done ? ", which was restored before." : "."));
  return {};
}

// Gives this manager the blobs that it lacks for the plan's images.
Status upload_blobs(const BackupJob& job, const ChosenBackup& backup) {
  SKEP_TRY_ASSIGN(const Json stored, job.daemon.get("/skep/v1/blobs"));
  std::set<std::string> present;
  for (const Json& digest : stored) present.insert(text_at(digest, ""));
  for (const Json& image : array_at(backup.plan, "/Images")) {
    const std::string title = "image " + text_at(image, "/Name");
    const std::string folder = model::replace_all(text_at(image, "/Digest"), "sha256:", "/images/");
    SKEP_TRY_ASSIGN(const std::string files,
                    job.restic.run({"ls", "--no-lock", backup.id, folder}));
    for (const std::string& file : model::split(files, '\n')) {
      const std::string digest = "sha256:" + file.substr(file.rfind('/') + 1);
      if (!file.starts_with(folder + "/") || !model::is_image_id(digest)) continue;
      if (!present.insert(digest).second) continue;
      SKEP_TRY(upload_from_backup(job.restic, {backup.id, file}, job.daemon,
                                  "/skep/v1/blobs/" + digest, title));
    }
  }
  return {};
}

// The options that choose the same backup and volumes again.
std::string options_to_repeat(const BackupJob& job, const ChosenBackup& backup) {
  const std::string stack = text_at(job.request, "/Wish/Stack"),
                    volume = text_at(job.request, "/Wish/Volume");
  if (!stack.empty()) return "--backup " + backup.id + " --stack " + stack;
  return "--backup " + backup.id + (volume.empty() ? " --all" : " --volume " + volume);
}

// Lets tasks start on the volumes of `mark`, which is an entry of kRestoresPath.
Status unmark_restore(const Daemon& daemon, const Json& mark) {
  SKEP_TRY(daemon.del("/skep/v1/volume-leases/" + text_at(mark, "/ID")));
  return {};
}

// Ends this restore, and each interrupted one whose volumes are now all from `backup`.
Status finish_restores(const BackupJob& job, const ChosenBackup& backup) {
  // NAME@NODE restores only one of the volumes of that name.
  const bool is_one_copy = text_at(job.request, "/Wish/Volume").find('@') != std::string::npos;
  SKEP_TRY_ASSIGN(const Json marks, job.daemon.get(kRestoresPath));
  for (const Json& mark : marks) {
    const std::string options = text_at(mark, "/Options");
    bool is_covered = !is_one_copy || options == options_to_repeat(job, backup);
    for (const Json& name : array_at(mark, "/Volumes"))
      is_covered &= backup.restored.contains(text_at(name, ""));
    if (is_covered) {
      SKEP_TRY(unmark_restore(job.daemon, mark));
    } else {
      job_says("WARNING: another restore is unfinished: " +
               model::unfinished_restore_advice(options) + ".");
    }
  }
  return {};
}

// Stops the tasks that mount the share `site` on other nodes, and adds their leases to `leases`.
Status lease_on_other_nodes(const Daemon& daemon, VolumeLease::Wish wish, const VolumeSite& site,
                            std::vector<VolumeLease>& leases) {
  SKEP_TRY_ASSIGN(const Json targets, daemon.get(kBackupsPath + "/volumes"));
  std::set<std::string> nodes = {site.node};
  wish.volumes = {site.name};
  for (const Json& target : targets) {
    if (text_at(target, "/Name") != site.name || text_at(target, "/Kind") != "shared") continue;
    for (const Json& replica : array_at(target, "/Replicas")) {
      wish.node = model::split(text_at(replica, ""), '.').back();
      if (!nodes.insert(wish.node).second) continue;
      SKEP_TRY_ASSIGN(VolumeLease lease, VolumeLease::take(daemon, wish));
      SKEP_TRY(lease.wait());
      leases.push_back(std::move(lease));
    }
  }
  return {};
}

// Running services stay stopped until all volumes are filled, so none sees a mix of old and new.
Result<Json> carry_out(const BackupJob& job, const ChosenBackup& backup,
                       std::vector<Refill> refills) {
  std::vector<VolumeLease> leases;
  for (Refill& volume : refills) {
    const VolumeLease::Wish wish{.purpose = "a restore", .stops_users = true, .writes = true};
    SKEP_TRY_ASSIGN(auto lease, lease_for_copy(job.daemon, wish, volume.site, volume.query));
    if (lease) leases.push_back(std::move(*lease));
    if (text_at(volume.saved, "/Kind") == "shared")
      SKEP_TRY(lease_on_other_nodes(job.daemon, wish, volume.site, leases));
  }
  if (refills.size() > 1) {
    const std::string options = options_to_repeat(job, backup);
    std::set<std::string> names;
    for (const Refill& volume : refills) names.insert(volume.site.name);
    const Json mark = {{"Options", options}, {"Volumes", names}};
    // This comes first, because an interrupted job can't say it.
    job_says("Note: " + model::unfinished_restore_advice(options) + ".");
    SKEP_TRY(job.daemon.post(kRestoresPath, mark));
  }
  for (const Refill& volume : refills) {
    const auto bytes = static_cast<uint64_t>(integer_at(volume.saved, "/Bytes"));
    const std::string title = volume.title() + " (" + format_decimal_bytes(bytes) + ")";
    const Strings file = {text_at(volume.saved, "/Snapshot"), text_at(volume.saved, "/File")};
    const Status filled = upload_from_backup(job.restic, file, volume.site.daemon,
                                             volume.site.path("restore?" + volume.query), title);
    if (!filled) return fail(filled.error().within("the restore stopped at " + volume.title()));
    job_says("Restored " + title + ".");
  }
  SKEP_TRY(upload_blobs(job, backup));
  job_progress("Creating the services");
  SKEP_TRY_ASSIGN(Json done, merge_state(job, backup));
  SKEP_TRY(finish_restores(job, backup));
  for (const VolumeLease& lease : leases) SKEP_TRY(lease.end());
  done["Starting"] = array_at(done, "/Services");
  for (const Refill& volume : refills) {
    for (const Json& name : array_at(volume.saved, "/Services")) done["Starting"].push_back(name);
  }
  return done;
}

// Prints why the service `name` doesn't start, and what the user can do.
Status explain_failed_start(const Daemon& daemon, const std::string& name) {
  SKEP_TRY_ASSIGN(const std::string filters, task_filters({}, "service", {name}));
  SKEP_TRY_ASSIGN(const Json tasks, daemon.get("/tasks?fold=1&filters=" + filters));
  print_last_failures(daemon, tasks, {});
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
Result<ProgressEnd> await_restored(const Daemon& daemon, const Json& names,
                                   const WaitOptions& wait) {
  SKEP_TRY_ASSIGN(const std::string filters, task_filters({"_up-to-date=true"}, "service", {}));
  const model::WallTime deadline = wait.deadline();
  std::optional<Rollout> rollout;
  const auto poll = [&]() -> Result<ProgressStep> {
    const Result<Json> tasks = daemon.get("/tasks?fold=1&filters=" + filters);
    Result<Json> services = tasks ? daemon.get("/services?status=true") : tasks;
    if (!services && now() > deadline) return fail(services.error());
    if (!services) return ProgressStep{{{"trying again", services.error().message, {}}}};
    Json changes = Json::array();
    for (Json& service : *services) {
      service.erase("UpdateStatus");  // an earlier update's failure isn't the restore's
      const Json& name = value_at(service, "/Spec/Name");
      if (!service.contains("JobStatus") &&
          std::find(names.begin(), names.end(), name) != names.end())
        changes.push_back({{"Kind", "service"}, {"Action", "create"}, {"Name", name}});
    }
    if (!rollout) rollout.emplace(Rollout::Kind::deploy, changes, *tasks, deadline);
    return rollout->step(*services, *tasks, now());
  };
  Result<ProgressEnd> end = show_progress(poll, {wait.quiet});
  if (end && *end == ProgressEnd::succeeded) return end;
  say("What was restored stays. `skep status` lists the services that aren't up.", stderr);
  if (rollout && !rollout->culprit().empty())
    SKEP_TRY(explain_failed_start(daemon, rollout->culprit()));
  return end;
}

struct BackupRestoreFlags {
  WaitOptions wait;
  RepositoryFlags repository;
  std::optional<std::string> backup, stack, volume;
  Strings substitutes;
  bool all = false, replace = false, keep = false, allow_empty = false, abandon = false;
};

// Needs no job and no repository, because those may be why the restore has failed.
Result<int> abandon_restores(const Daemon& daemon, const BackupRestoreFlags& flags,
                             const Strings& arguments) {
  if (flags.all || flags.stack || flags.volume || flags.backup || flags.replace || flags.keep ||
      flags.allow_empty || !flags.substitutes.empty() || !arguments.empty())
    return fail(ErrorKind::invalid,
                "--abandon ends all unfinished restores, and restores nothing; give it alone");
  SKEP_TRY_ASSIGN(const Json marks, daemon.get(kRestoresPath));
  if (marks.empty()) say("No restore is unfinished.");
  for (const Json& mark : marks) {
    if (!flags.wait.dry_run) SKEP_TRY(unmark_restore(daemon, mark));
    say(fmt::format("{} the restore of {}. These volumes may have a mix of old and restored data.",
                    flags.wait.dry_run ? "Would abandon" : "Abandoned",
                    model::join(array_at(mark, "/Volumes").get<Strings>(), ", ")));
  }
  return 0;
}

Result<int> request_restore(const Daemon& daemon, const BackupRestoreFlags& flags,
                            const Strings& arguments) {
  if (flags.abandon) return abandon_restores(daemon, flags, arguments);
  if (flags.all + flags.stack.has_value() + flags.volume.has_value() != 1 || flags.stack == "" ||
      flags.volume == "")
    return fail(ErrorKind::invalid, "give one of --all, --stack NAME and --volume NAME");
  if (flags.replace && flags.keep)
    return fail(ErrorKind::invalid, "--replace and --keep exclude each other");
  if (!arguments.empty() && model::is_alphanumeric(arguments[0]))
    return fail(ErrorKind::invalid,
                arguments[0] + " isn't a repository; if it is a backup's ID, write --backup " +
                    arguments[0]);
  SKEP_TRY_ASSIGN(Json request, job_request("restore", flags.repository, arguments));
  request["Backup"] = flags.backup.value_or("");
  request["Replace"] = flags.replace;
  request["KeepData"] = flags.keep;
  request["DryRun"] = flags.wait.dry_run;
  request["Wish"]["AllowEmpty"] = flags.allow_empty;
  if (flags.stack) request["Wish"]["Stack"] = *flags.stack;
  if (flags.volume) request["Wish"]["Volume"] = *flags.volume;
  for (const std::string& text : flags.substitutes) {
    const Strings names = model::split(text, '=');
    if (names.size() != 2)
      return fail(ErrorKind::invalid, "--substitute takes two host names: OLD=NEW");
    request["Wish"]["Substitutes"][names[0]] = names[1];
  }
  SKEP_TRY_ASSIGN(const Json done, request_job(daemon, request));
  for (const Json& text : array_at(done, "/LeftOut"))
    fmt::print(stderr, "Not restored: {}.\n", model::printable(text_at(text, "")));
  if (const Json& names = array_at(done, "/Starting"); !names.empty() && !flags.wait.detach) {
    SKEP_TRY_ASSIGN(const ProgressEnd end, await_restored(daemon, names, flags.wait));
    if (end == ProgressEnd::waiting) return kInterruptedCode;
  }
  return array_at(done, "/LeftOut").empty() ? 0 : 1;
}

}  // namespace

Result<Json> restore_backup(const BackupJob& job) {
  SKEP_TRY_ASSIGN(ChosenBackup backup, choose_backup(job));
  job_says("Using backup " + backup.id + " of " + backup_time_text(text_at(backup.index, "/Time")) +
           ".");
  for (const Json& text : array_at(backup.index, "/Failures"))
    job_says("WARNING: an older copy, if any, stands in for what failed then: " +
             text_at(text, ""));
  for (const Json& text : array_at(backup.plan, "/Notes"))
    job_says("Note: " + text_at(text, "") + ".");
  std::vector<Refill> refills;
  for (const Json& target : array_at(backup.plan, "/Targets"))
    SKEP_TRY(check_refill(job, backup, target, refills));
  for (const Refill& volume : refills) backup.restored.insert(volume.site.name);
  SKEP_TRY_ASSIGN(const Json settings, job.daemon.get(kBackupsPath));
  const bool is_dry = flag_at(job.request, "/DryRun");
  const std::string verb = is_dry ? "Would restore " : "Restored ";
  Json done = backup.plan;
  if (is_dry) {
    for (const Refill& volume : refills) job_says(verb + volume.title() + ".");
  } else {
    SKEP_TRY_ASSIGN(done, carry_out(job, backup, std::move(refills)));
  }
  for (const Json& one : array_at(done, "/Images")) {
    if (!flag_at(one, "/Missing")) job_says(verb + "image " + text_at(one, "/Name") + ".");
  }
  for (const Json& one : array_at(done, "/Services"))
    job_says(verb + "service " + text_at(one, "") + ".");
  if (!is_dry && text_at(settings, "/Repository").empty())
    job_says(
        "The backup settings aren't restored. Unless this is a drill, run `skep backup init`.");
  return done;
}

void add_backup_restore(const Command& group, const Daemon& daemon) {
  const Command command =
      group.command("restore", "Bring back a volume, a stack or everything", "[REPOSITORY]");
  BackupRestoreFlags& flags = command.own<BackupRestoreFlags>();
  command.flag("--all", flags.all, "Restore everything, as on new machines");
  command.text("--stack", flags.stack, "string", "Restore this stack, with all that it uses");
  command.text("--volume", flags.volume, "string", "Restore this volume (NAME or NAME@NODE)");
  command.text("--backup", flags.backup, "string",
               "The backup's ID (default: the newest that fits)");
  command.flag("--replace", flags.replace, "Overwrite volumes that have data");
  command.flag("--keep", flags.keep, "Leave volumes that have data as they are");
  command.flag("--allow-empty", flags.allow_empty, "Also start services whose data has no backup");
  command.list("--substitute", flags.substitutes, "list",
               "Choose the node that replaces a lost one (OLD=NEW)");
  command.flag("--abandon", flags.abandon, "Let tasks start after an interrupted restore");
  command.flag("--dry-run", flags.wait.dry_run, "Only show what would be restored, and where");
  flags.wait.declare(command);
  flags.repository.add_to(command);
  command.run([&](const Strings& arguments) { return request_restore(daemon, flags, arguments); });
}

}  // namespace skep::cli
