// Makes one backup: the volumes one after another, and then the state and the stored images.
//
// A volume that fails doesn't stop the others. The backup is then partial, and refers to that
// volume's copy in the backup before it. So the newest backup always has the newest good copy of
// everything. Only a complete backup is followed by pruning. repository.cpp describes the layout.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/core.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>

#include "cli/backup/job.hpp"
#include "cli/client/framed_stream.hpp"
#include "cli/client/volume_data.hpp"
#include "cli/clock.hpp"
#include "cli/commands/commands.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/mounts.hpp"
#include "core/rules/task_templates.hpp"
#include "core/templates/template.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

constexpr std::chrono::hours kBackupCommandTimeMax{1};
// How long a command waits for its task to start, as during an update.
constexpr std::chrono::minutes kTaskStartWaitMax{2};
// For all volumes of one node, so that a faulty node can't keep a backup from ending.
constexpr std::chrono::hours kNodeCopyTimeMax{12};
constexpr size_t kCommandOutputBytes = 200;   // of its end, for the user
constexpr size_t kReportedVolumesMax = 1000;  // that one node may report, and that skepd remembers
constexpr uint64_t kAnySlot = 918'273'645;    // a number that no name has by chance
// A template may branch on a slot's number, so it is also expanded for this many slots.
constexpr uint64_t kSlotsTried = 1000;

// Whether two entries mean the same data.
bool is_same_volume(const Json& a, const Json& b) {
  return text_at(a, "/Name") == text_at(b, "/Name") &&
         (text_at(a, "/Kind") != "local" || text_at(a, "/Node") == text_at(b, "/Node"));
}

// Whether the entry is of a shared volume that no task mounts, so the managers know no node for it.
bool lacks_node(const Json& volume) {
  return text_at(volume, "/Kind") == "shared" && text_at(volume, "/Node").empty();
}

// Returns the entry that reads `volume`, which lacks a node, at `site`.
Json entry_at(Json volume, const VolumeSite& site) {
  for (const char* key : {"Readers", "Declared"}) volume.erase(key);
  if (site.kind == VolumeSite::Kind::local) volume["Kind"] = "local";
  volume["Node"] = site.node;
  volume["Hostname"] = site.hostname;
  return volume;
}

std::string volume_title(const Json& volume) {
  const std::string hostname = text_at(volume, "/Hostname");
  return "volume " + text_at(volume, "/Name") + (hostname.empty() ? "" : " of " + hostname);
}

// Whether the entry's node answers that it has no such volume, or only the spare copy of a move.
bool is_gone(const Daemon& daemon, const Json& volume) {
  const auto site = volume_on(daemon, text_at(volume, "/Node"), text_at(volume, "/Name"));
  return site && (!site->exists() || site->kind == VolumeSite::Kind::spare);
}

// Adds the volumes of `node` that have the label themselves. What a service says comes first.
Status add_labelled_volumes(const Daemon& daemon, const Json& node, Json& volumes) {
  SKEP_TRY_ASSIGN(const std::string filter, filters_value({"label=skep.backup"}));
  SKEP_TRY_ASSIGN(const Json list,
                  daemon.on_node(text_at(node, "/ID")).get("/volumes?filters=" + filter));
  size_t count = 0;
  for (const Json& one : array_at(list, "/Volumes")) {
    if (value_at(one, "/ClusterVolume").is_object() ||
        value_at(one, "/Labels").contains("skep.spare-copy"))
      continue;
    if (++count > kReportedVolumesMax)
      return fail(ErrorKind::too_large, "it has more than 1000 volumes with the label skep.backup");
    SKEP_TRY(model::validate_volume_name(text_at(one, "/Name")));
    const Json entry = {{"Name", text_at(one, "/Name")},
                        {"Kind", "local"},
                        {"Node", text_at(node, "/ID")},
                        {"Hostname", text_at(node, "/Hostname")},
                        {"Services", Json::array()}};
    auto known = std::find_if(volumes.begin(), volumes.end(),
                              [&](const Json& other) { return is_same_volume(other, entry); });
    if (known == volumes.end()) known = volumes.insert(known, entry);
    if (lacks_node(*known)) {
      for (const char* key : {"Kind", "Node", "Hostname"}) (*known)[key] = entry[key];
    }
    if (!text_at(*known, "/Method").empty()) continue;
    (*known)["Method"] = text_at(one, "/Labels/skep.backup");
    (*known)["Labelled"] = true;
  }
  return {};
}

// The names that one mount of a service can have on one node.
struct VolumePattern {
  const Json* spec = nullptr;  // the service's
  std::string name;            // with kAnySlot for the slot's number
  std::string method;
  bool is_prefix = false;

  bool matches(const std::string& other) const {
    if (is_prefix) return other.starts_with(name) && other.find('.', name.size()) == other.npos;
    const std::string any = std::to_string(kAnySlot);
    std::string slot;
    for (size_t at = name.find(any); at < other.size() && std::isdigit(uint8_t(other[at])); ++at) {
      slot += other[at];
      if (model::replace_all(name, any, slot) == other) return true;
    }
    return name == other;
  }
};

// Adds a copy of `pattern` for each different form of name that the template in its name gives, in
// any slot of `task`'s service. A template that fails on this node has made no volume there.
void add_template_patterns(const VolumePattern& pattern, model::Task task,
                           const model::Labels& labels, const model::NodeDescription& node,
                           std::vector<VolumePattern>& patterns) {
  const auto first = std::ssize(patterns);
  const auto add = [&] {
    const auto name =
        model::expand_hostname(pattern.name, model::template_context(task, labels, node));
    if (name && std::none_of(patterns.begin() + first, patterns.end(),
                             [&](const VolumePattern& known) { return known.matches(*name); }))
      patterns.push_back({pattern.spec, *name, pattern.method});
  };
  add();
  if (task.slot != model::Slot(kAnySlot) || pattern.name.find("Task") == std::string::npos) return;
  for (uint64_t slot = 0; slot <= kSlotsTried; ++slot) {  // a job's slots begin at 0
    task.slot = model::Slot(slot);
    add();
  }
}

// Returns the patterns on `node` for which the `services` ask for backups, and whose names the
// managers may know only while a task has them: those of templates, and of the anonymous volumes
// that a global service or job keeps. Both arguments are as the Engine API has them.
std::vector<VolumePattern> volume_patterns(const Json& services, const Json& node) {
  model::NodeDescription description{.hostname = text_at(node, "/Description/Hostname")};
  description.platform = {text_at(node, "/Description/Platform/Architecture"),
                          text_at(node, "/Description/Platform/OS")};
  std::vector<VolumePattern> patterns;
  for (const Json& service : services) {
    const Json &spec = value_at(service, "/Spec"), &mode = value_at(spec, "/Mode");
    model::Labels labels;
    if (const Json& given = value_at(spec, "/Labels"); given.is_object()) given.get_to(labels);
    const std::string usual = model::label_value(labels, model::kBackupLabel);
    const auto saves = [](const std::string& method) { return !method.empty() && method != "off"; };
    model::Task task;
    task.service = model::ServiceId::parse(text_at(service, "/ID")).value_or(model::ServiceId());
    task.service_name = text_at(spec, "/Name");
    task.node = model::NodeId::parse(text_at(node, "/ID")).value_or(model::NodeId());
    const bool is_global = mode.contains("Global") || mode.contains("GlobalJob");
    task.slot = is_global ? model::Slot(task.node) : model::Slot(kAnySlot);
    if (is_global && model::keeps_anonymous_volumes(labels) && saves(usual))
      patterns.push_back(
          {&spec, model::anonymous_volume_prefix(task) + "-", usual, /*is_prefix=*/true});
    for (const Json& mount : array_at(spec, "/TaskTemplate/ContainerSpec/Mounts")) {
      const std::string own = text_at(mount, "/VolumeOptions/Labels/skep.backup");
      const VolumePattern pattern{&spec, text_at(mount, "/Source"), own.empty() ? usual : own};
      if (templates::is_template(pattern.name) && saves(pattern.method))
        add_template_patterns(pattern, task, labels, description, patterns);
    }
  }
  return patterns;
}

// Adds the volumes of `node` that match one of its `patterns`, although the managers don't name
// them, such as the share of a slot that was scaled away.
Status add_matching_volumes(const Daemon& daemon, const Json& node,
                            const std::vector<VolumePattern>& patterns, Json& volumes) {
  if (patterns.empty()) return {};
  SKEP_TRY_ASSIGN(const Json list, daemon.on_node(text_at(node, "/ID")).get("/volumes"));
  size_t count = 0;
  for (const Json& one : array_at(list, "/Volumes")) {
    const std::string name = text_at(one, "/Name");
    if (!model::validate_volume_name(name)) continue;
    const auto pattern =
        std::ranges::find_if(patterns, [&](const VolumePattern& it) { return it.matches(name); });
    if (pattern == patterns.end()) continue;
    Json entry = {{"Name", name},
                  {"Kind", "local"},
                  {"Node", text_at(node, "/ID")},
                  {"Hostname", text_at(node, "/Hostname")},
                  {"Services", Json::array({text_at(*pattern->spec, "/Name")})},
                  {"Replicas", Json::array()},
                  {"Stack", text_at(*pattern->spec, "/Labels/com.docker.stack.namespace")},
                  {"Method", pattern->method}};
    if (std::any_of(volumes.begin(), volumes.end(),
                    [&](const Json& other) { return is_same_volume(other, entry); }))
      continue;
    if (++count > kReportedVolumesMax)
      return fail(ErrorKind::too_large,
                  "it has more than 1000 volumes that services left behind; remove those that you "
                  "no longer need with `skep volume rm`");
    // Like any share that no task mounts, it is read where the previous backup has read it.
    if (volume_kind(one) == VolumeSite::Kind::shared) {
      entry["Readers"].push_back(text_at(node, "/ID"));
      entry.update({{"Kind", "shared"}, {"Node", ""}, {"Hostname", ""}});
    }
    volumes.push_back(std::move(entry));
  }
  return {};
}

// Fails if a restore of `volume` is unfinished. Its mix of old and restored data must not become the
// newest backup.
Status check_not_restoring(const Json& restores, const Json& volume) {
  for (const Json& restore : restores) {
    const Json& names = array_at(restore, "/Volumes");
    if (std::find(names.begin(), names.end(), value_at(volume, "/Name")) != names.end())
      return fail(ErrorKind::conflict, "its restore is unfinished; see `skep status`");
  }
  return {};
}

// Runs `command` with the shell of the task's container.
Status run_in_task(const Daemon& daemon, const std::string& task, const std::string& command) {
  const Json exec = {
      {"Cmd", {"sh", "-c", command}}, {"AttachStdout", true}, {"AttachStderr", true}};
  SKEP_TRY_ASSIGN(const Json made, daemon.post("/containers/" + task + "/exec", exec));
  const std::string path = "/exec/" + url_escape(text_at(made, "/Id"));
  SKEP_TRY_ASSIGN(Connection connection, hijack(daemon, path + "/start", "{}"));
  std::string output;
  FramedStream frames;
  for (const Deadline deadline = deadline_after(kBackupCommandTimeMax);;) {
    SKEP_TRY(frames.feed(std::exchange(connection.received(), ""),
                         [&](OutputStream, std::string_view bytes) { output += bytes; }));
    output.erase(0, output.size() - std::min(output.size(), kCommandOutputBytes));
    if (connection.has_ended()) break;
    const Status advanced = connection.advance(deadline);
    if (Deadline::clock::now() >= deadline)
      return fail(ErrorKind::deadline, "its command didn't end within an hour");
    SKEP_TRY(advanced);
  }
  SKEP_TRY_ASSIGN(const Json ended, daemon.get(path + "/json"));
  const Json& code = value_at(ended, "/ExitCode");
  if (!code.is_number()) return fail(ErrorKind::unavailable, "the connection to its command broke");
  if (code == 0) return {};
  // The output may hold secrets, so it isn't part of the failure, which every role can read.
  for (const std::string& line : model::split(output, '\n')) {
    if (!line.empty()) job_says(line);
  }
  return fail(ErrorKind::unavailable, "its command exited with " + compact(code));
}

// Puts the volumes to save into groups that must be from one moment, such as a database's files and
// its log: those that are paused or stopped, and are linked by the replicas that mount them.
std::vector<std::vector<Json>> volume_groups(const Json& volumes) {
  const auto is_linkable = [](const Json& volume) {
    // A shared volume would link the replicas on all nodes, although it pauses only those of one.
    return text_at(volume, "/Method") != "live" &&
           (text_at(volume, "/Kind") != "shared" || array_at(volume, "/Replicas").size() == 1);
  };
  std::vector<std::vector<Json>> groups;
  for (const Json& volume : volumes) {
    const std::string method = text_at(volume, "/Method");
    if (method.empty() || method == "off" || text_at(volume, "/Name").starts_with('/')) continue;
    const auto is_linked = [&](const Json& other) {
      const Json &ours = array_at(volume, "/Replicas"), &theirs = array_at(other, "/Replicas");
      return std::find_first_of(ours.begin(), ours.end(), theirs.begin(), theirs.end()) !=
                 ours.end() &&
             is_linkable(volume) && is_linkable(other);
    };
    std::vector<Json> joined;
    std::erase_if(groups, [&](const std::vector<Json>& group) {
      if (std::ranges::none_of(group, is_linked)) return false;
      joined.insert(joined.end(), group.begin(), group.end());
      return true;
    });
    joined.push_back(volume);
    // A paused container can't stop cleanly, so those to stop come first.
    std::ranges::stable_partition(
        joined, [](const Json& one) { return text_at(one, "/Method") == "stop"; });
    groups.push_back(std::move(joined));
  }
  return groups;
}

class BackupRun {
 public:
  explicit BackupRun(const BackupJob& job) : job_(job) {}

  Result<Json> make() {
    SKEP_TRY_ASSIGN(const Json survey, survey_volumes(job_.daemon));
    std::set<std::string> labelled;
    for (const Json& volume : array_at(survey, "/Volumes")) {
      if (flag_at(volume, "/Labelled") && !array_at(volume, "/Services").empty() &&
          labelled.size() < kReportedVolumesMax)
        labelled.insert(text_at(volume, "/Name"));
    }
    for (std::vector<Json>& group : volume_groups(array_at(survey, "/Volumes"))) {
      const Status saved = lacks_node(group[0]) ? save_unmounted(group, array_at(survey, "/Nodes"))
                                                : save_group(group);
      const Status released = release_holds();
      for (const Json& volume : group) {
        if (saved && released) {
          volumes_.push_back(volume);
          continue;
        }
        note_failure(volume_title(volume), (saved ? released : saved).error().message);
        SKEP_TRY(carry_over([&](const Json& old) { return is_same_volume(volume, old); }));
      }
    }
    // A silent node may have volumes that the managers don't know of.
    for (const Json& node : array_at(survey, "/Nodes")) {
      if (!node.contains("Error")) continue;
      const size_t before = volumes_.size();
      SKEP_TRY(carry_over(
          [&](const Json& old) { return text_at(old, "/Node") == text_at(node, "/ID"); }));
      if (volumes_.size() > before || flag_at(node, "/Ready"))
        note_failure("the volumes of " + text_at(node, "/Hostname"), text_at(node, "/Error"));
    }
    SKEP_TRY_ASSIGN(const std::string id, save_cluster(array_at(survey, "/Nodes")));
    warn_of_unsaved(survey);
    return Json{{"ID", id},
                {"Complete", failures_.empty()},
                {"Failure", conclude(id)},
                {"Labelled", labelled}};
  }

 private:
  // Whether a volume's containers resume after its copy, or only in release_holds().
  enum class Resume : uint8_t { at_once, later };

  void note_failure(const std::string& what, const std::string& why) {
    failures_.push_back(model::printable(what + ": " + ellipsis(why, 1000)));
    job_says("Can't save " + failures_.back());
  }

  // Prunes after a complete backup. Returns what has failed in this run, or "".
  std::string conclude(const std::string& id) const {
    if (!failures_.empty())
      return "backup " + id + " is partial; it has no new copy of " + model::join(failures_, "; ");
    const Status pruned = prune_backups(job_);
    return pruned ? ""
                  : "backup " + id +
                        " is complete, but old ones weren't deleted: " + pruned.error().message;
  }

  // Points the volume's commands at its present tasks, because the survey may be hours old. Waits a
  // while for those tasks to start.
  Status await_tasks(Json& volume) {
    const auto is_ours = [&](const Json& one) { return is_same_volume(volume, one); };
    for (;; std::this_thread::sleep_for(std::chrono::seconds(1))) {
      SKEP_TRY_ASSIGN(const Json targets, job_.daemon.get(kBackupsPath + "/volumes"));
      const auto target = std::find_if(targets.begin(), targets.end(), is_ours);
      if (target == targets.end() || !target->contains("Commands")) return {};
      volume["Commands"] = array_at(*target, "/Commands");
      if (!flag_at(*target, "/Starting")) return {};
      const auto limit =
          start_limits_.try_emplace(compact(volume["Replicas"]), deadline_after(kTaskStartWaitMax));
      if (Deadline::clock::now() >= limit.first->second) return {};
      job_progress(text_at(volume, "/Name") + ": waiting for its task to start");
    }
  }

  Status run_commands(Json& volume) {
    volume.erase("Starting");
    SKEP_TRY(await_tasks(volume));
    for (const Json& one : array_at(volume, "/Commands")) {
      job_progress(text_at(volume, "/Name") + ": running its command");
      const auto [ran, is_new] = commands_.try_emplace(compact(one));
      if (is_new)
        ran->second = run_in_task(job_.daemon, text_at(one, "/Task"), text_at(one, "/Command"));
      if (!ran->second) return ran->second;
    }
    return {};
  }

  // Saves the volumes, and completes their entries. Call release_holds() afterwards.
  Status save_group(std::vector<Json>& group) {
    SKEP_TRY_ASSIGN(const Json restores, job_.daemon.get(kRestoresPath));
    for (const Json& volume : group) SKEP_TRY(check_not_restoring(restores, volume));
    for (Json& volume : group) {
      if (!volume.contains("Commands")) continue;
      // An update may stop a task during its command. Only new tasks get the second try.
      if (!run_commands(volume)) SKEP_TRY(run_commands(volume));
    }
    // If the repository is locked, wait for it while the containers still run.
    if (group.size() > 1) SKEP_TRY(job_.restic.run({"cat", "config"}));
    std::set<std::string> held;  // a node allows few holds, so the same replicas get only one
    for (Json& volume : group) {
      const bool holds =
          &volume != &group.back() && held.insert(compact(volume["Replicas"])).second;
      SKEP_TRY(save_volume(volume, holds ? Resume::later : Resume::at_once));
    }
    return {};
  }

  // Fails if a hold has ended before, because the volumes are then from different moments.
  Status release_holds() {
    Status all;
    for (const VolumeSite& site : std::exchange(paused_, {})) {
      if (const auto one = site.daemon.post(site.path("resume?users=refuse")); !one)
        all = fail(one.error());
    }
    for (const VolumeLease& lease : std::exchange(leases_, {})) {
      if (const Status one = lease.end(); !one) all = one;
    }
    return all;
  }

  Status stream_volume(VolumeSite site, const std::string& method, Resume resume,
                       const Restic::Write& write) {
    // A command in a volume's own label has no service to run in, so it counts as "pause".
    const std::string users = method == "stop" ? "stop" : method == "live" ? "warn" : "pause";
    std::string query = "backup?plain=1&users=" + users;
    const bool stays_paused = resume == Resume::later && users == "pause";
    if (stays_paused) query += "&hold=1";
    const VolumeLease::Wish wish{.purpose = "a backup", .stops_users = method == "stop"};
    SKEP_TRY_ASSIGN(auto lease, lease_for_copy(job_.daemon, wish, site, query));
    const auto pass = [&](std::string_view bytes) {
      return lease ? lease->during([&] { return write(bytes); }) : write(bytes);
    };
    const auto show = [&](uint64_t bytes) {
      job_progress(site.name + ": " + format_decimal_bytes(bytes));
    };
    const Deadline begun = Deadline::clock::now();
    model::Nanoseconds& spent = time_by_node_[site.node];
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(kNodeCopyTimeMax - spent);
    if (left.count() <= 0)
      return fail(ErrorKind::deadline, "its node's volumes took over 12 hours");
    const Result<VolumeRead> read = read_volume(site, query, pass, show, left);
    spent += Deadline::clock::now() - begun;
    SKEP_TRY(read);
    if (stays_paused) paused_.push_back(site);
    if (lease && resume == Resume::at_once) SKEP_TRY(lease->end());
    if (lease && resume == Resume::later) leases_.push_back(std::move(*lease));
    return write(read->tail);
  }

  Status save_volume(Json& volume, Resume resume) {
    const std::string name = text_at(volume, "/Name"), node = text_at(volume, "/Node");
    SKEP_TRY_ASSIGN(const VolumeSite site, node.empty()
                                               ? find_volume(job_.daemon, std::nullopt, name)
                                               : volume_on(job_.daemon, node, name));
    SKEP_TRY(site.exists());
    volume["Time"] = model::time_text(now());
    const auto produce = [&](const Restic::Write& write) {
      return stream_volume(site, text_at(volume, "/Method"), resume, write);
    };
    const Strings words = {"--host=" + cluster_, "--tag=skep-volume,run=" + run_, "--stdin",
                           "--stdin-filename=" + name + ".tar"};
    SKEP_TRY_ASSIGN(const Json summary, job_.restic.save(words, produce));
    if (site.kind == VolumeSite::Kind::shared) volume["Kind"] = "shared";
    volume["Settings"] = parse_json<Json>(site.settings);
    volume["Snapshot"] = text_at(summary, "/snapshot_id");
    volume["File"] = "/" + name + ".tar";
    volume["Bytes"] = integer_at(summary, "/total_bytes_processed");
    volume["Run"] = run_;
    report(volume_title(volume), summary);
    return {};
  }

  static void report(const std::string& what, const Json& summary) {
    const auto size = [&](const char* path) {
      return format_decimal_bytes(static_cast<uint64_t>(integer_at(summary, path)));
    };
    job_says(fmt::format("Saved {} ({}, {} new).", what, size("/total_bytes_processed"),
                         size("/data_added")));
  }

  Status read_previous() {
    if (!previous_.is_null()) return {};
    SKEP_TRY_ASSIGN(const Json backups, list_backups(job_.restic));
    std::string id;
    for (const Json& one : backups) {
      if (text_at(one, "/Cluster") == cluster_) id = text_at(one, "/ID");
    }
    if (id.empty()) return {};
    SKEP_TRY_ASSIGN(previous_, read_backup(job_.restic, id));
    return {};
  }

  // Returns the node on which the previous backup has read the share `volume`, or "".
  Result<std::string> previous_reader(const Json& volume) {
    SKEP_TRY(read_previous());
    for (const Json& old : array_at(previous_, "/Volumes")) {
      if (is_same_volume(volume, old) && text_at(old, "/Kind") == "shared")
        return text_at(old, "/Node");
    }
    return std::string();
  }

  // Like save_group(), for one volume for which the managers know no node. Replaces it in `group` by
  // what the `nodes` have under its name: one share, any number of local volumes, or nothing yet.
  Status save_unmounted(std::vector<Json>& group, const Json& nodes) {
    const Json volume = group[0];
    const std::string name = text_at(volume, "/Name");
    Strings readers = array_at(volume, "/Readers").get<Strings>();
    SKEP_TRY_ASSIGN(const std::string previous, previous_reader(volume));
    for (const Json& node : nodes) {
      if (text_at(node, "/ID") != previous) continue;
      std::erase(readers, previous);
      readers.insert(readers.begin(), previous);
    }
    std::vector<Json> found;
    for (const std::string& node : readers) {
      SKEP_TRY_ASSIGN(const VolumeSite site, volume_on(job_.daemon, node, name));
      if (site.kind == VolumeSite::Kind::local) found.push_back(entry_at(volume, site));
      if (site.kind != VolumeSite::Kind::shared) continue;
      found.assign(1, entry_at(volume, site));
      break;
    }
    if (found.empty() && (volume.contains("Declared") || !previous.empty()))
      return save_absent_share(group);
    if (found.empty())
      job_says("Nothing to save of volume " + name + ": no ready node has it yet.");
    group = std::move(found);
    return save_group(group);
  }

  // Saves a share that no node has, by creating it on one for the time of the copy.
  Status save_absent_share(std::vector<Json>& group) {
    const Json readers = array_at(group[0], "/Readers");
    const std::string name = text_at(group[0], "/Name");
    Json settings = value_at(group[0], "/Declared");
    // A plugin might create new storage, whose empty copy would then displace the good ones.
    if (readers.empty() || settings.is_null() ||
        model::volume_driver_name(text_at(settings, "/Driver")) != model::kLocalVolumeDriver) {
      return fail(ErrorKind::not_found,
                  "no ready node that may run its service has it; run `skep volume create` on one, "
                  "or label the service skep.backup=off");
    }
    SKEP_TRY_ASSIGN(const VolumeSite site,
                    volume_on(job_.daemon, text_at(readers.front(), ""), name));
    if (site.exists())
      return fail(ErrorKind::conflict, site.hostname + " has another volume of that name");
    settings["Name"] = name;
    SKEP_TRY(site.daemon.post("/volumes/create", settings));
    group[0] = entry_at(group[0], site);
    Status saved = save_group(group);
    // This deletes no data of a share. A conflict means that a task has mounted it meanwhile.
    const Result<Json> removed = site.daemon.del("/volumes/" + url_escape(name));
    if (!removed && removed.error().kind != ErrorKind::conflict)
      job_says("WARNING: " + removed.error().message);
    return saved;
  }

  // Takes over the previous backup's entries that are `wanted`, unless this backup has newer ones.
  Status carry_over(const std::function<bool(const Json&)>& wanted) {
    SKEP_TRY(read_previous());
    for (const Json& old : array_at(previous_, "/Volumes")) {
      const auto is_newer = [&](const Json& one) { return is_same_volume(one, old); };
      if (wanted(old) && std::ranges::none_of(volumes_, is_newer)) volumes_.push_back(old);
    }
    return {};
  }

  // Returns the folders of the `images` that this manager has in full.
  Result<Strings> image_folders(const Json& images) {
    if (::symlink(text_at(job_.request, "/ImageFolder").c_str(), "images") != 0)
      return fail_errno("can't link the stored images");
    std::set<std::string> folders;
    for (const Json& image : images) {
      const std::string folder = "images/" + model::split(text_at(image, "/Digest"), ':').back();
      std::error_code error;
      uint64_t bytes = 0;
      for (std::filesystem::directory_iterator file(folder, error), end; !error && file != end;) {
        bytes += file->file_size(error);
        if (!error) file.increment(error);
      }
      if (error || std::cmp_less(bytes, integer_at(image, "/Size"))) {
        note_failure("image " + text_at(image, "/Name"),
                     "this manager has no whole copy of it yet");
      } else {
        folders.insert(folder);
      }
    }
    return Strings(folders.begin(), folders.end());
  }

  // Writes the snapshot that makes this run a backup, and returns its short id.
  Result<std::string> save_cluster(const Json& nodes) {
    job_progress("Saving the cluster's state");
    SKEP_TRY(download_snapshot(job_.daemon, Json{{"plain", true}}, "cluster.snapshot"));
    SKEP_TRY_ASSIGN(const Json images, job_.daemon.get("/skep/v1/images"));
    SKEP_TRY_ASSIGN(Strings words, image_folders(images));
    const size_t count = words.size();
    const Json backup = {
        {"Format", 1},        {"Cluster", cluster_}, {"Time", model::time_text(now())},
        {"Nodes", nodes},     {"Images", images},    {"Failures", failures_},
        {"Volumes", volumes_}};
    SKEP_TRY(os::write_file("backup.json", indented(backup) + "\n"));
    int64_t bytes = 0;
    std::set<std::string> older_runs;
    for (const Json& volume : volumes_) {
      bytes += integer_at(volume, "/Bytes");
      const std::string run = text_at(volume, "/Run");
      if (run != run_ && older_runs.insert(run).second) words.push_back("--tag=uses=" + run);
    }
    words.insert(words.end(), {"backup.json", "cluster.snapshot", "--host=" + cluster_,
                               fmt::format("--tag=skep-backup,{},run={},volumes={},bytes={}",
                                           failures_.empty() ? "complete" : "partial", run_,
                                           volumes_.size(), bytes)});
    SKEP_TRY_ASSIGN(const Json summary, job_.restic.save(words));
    report(fmt::format("the cluster's state and {} stored image{}", count, count == 1 ? "" : "s"),
           summary);
    return text_at(summary, "/snapshot_id").substr(0, 8);
  }

  const BackupJob& job_;
  const std::string cluster_ = text_at(job_.request, "/Cluster");
  const std::string run_ = std::to_string(now().unix_ns);
  std::map<std::string, Status> commands_;  // each runs once, even if its task has several volumes
  std::vector<Json> volumes_;               // the entries of backup.json
  std::vector<VolumeSite> paused_;          // with leases_, the holds of the present group
  std::vector<VolumeLease> leases_;
  std::map<std::string, model::Nanoseconds> time_by_node_;
  std::map<std::string, Deadline> start_limits_;  // by the replicas that await_tasks() waits for
  Strings failures_;
  Json previous_;  // the last backup.json, from its first use
};

}  // namespace

Result<Json> survey_volumes(const Daemon& daemon) {
  SKEP_TRY_ASSIGN(Json volumes, daemon.get(kBackupsPath + "/volumes"));
  SKEP_TRY_ASSIGN(const Json rows, daemon.get("/nodes"));
  SKEP_TRY_ASSIGN(const Json services, daemon.get("/services"));
  Json nodes = Json::array();
  for (const Json& row : rows) {
    if (flag_at(row, "/Status/Left")) continue;
    Json node = {{"ID", text_at(row, "/ID")},
                 {"Hostname", text_at(row, "/Description/Hostname")},
                 {"Role", text_at(row, "/Spec/Role")},
                 {"Ready", text_at(row, "/Status/State") == "ready"}};
    Status asked = add_matching_volumes(daemon, node, volume_patterns(services, row), volumes);
    if (asked) asked = add_labelled_volumes(daemon, node, volumes);
    if (!asked) node["Error"] = asked.error().message;
    // A volume without replicas need not exist. If the node is silent, its last copies stay.
    const auto is_absent = [&](const Json& one) {
      if (text_at(one, "/Node") != text_at(node, "/ID") || text_at(one, "/Kind") != "local" ||
          value_at(one, "/Replicas") != Json::array())
        return false;
      return node.contains("Error") || is_gone(daemon, one);
    };
    volumes.erase(std::remove_if(volumes.begin(), volumes.end(), is_absent), volumes.end());
    nodes.push_back(std::move(node));
  }
  return Json{{"Volumes", volumes}, {"Nodes", nodes}};
}

Result<Json> save_backup(const BackupJob& job) {
  return BackupRun(job).make();
}

}  // namespace skep::cli
