// The layout of skep's backups in a restic repository: lists, checks and prunes them.
//
// All snapshots have the cluster's id as their host, and the tag run=RUN. There are two kinds:
//
//   tag skep-volume   one file, /NAME.tar
//   tag skep-backup   /backup.json, /cluster.snapshot and /images/IMAGE/BLOB. More tags: complete or
//                     partial, volumes=COUNT, bytes=COUNT, and uses=RUN for each older run that it needs
//
// A run writes its skep-backup last. A volume's snapshot counts only if a backup.json lists it:
//
//   {"Format": 1, "Cluster", "Time", "Nodes": [{"ID", "Hostname", "Role"}], "Images", "Failures",
//    "Volumes": [{"Name", "Kind", "Node", "Hostname", "Services", "Stack", "Method", "Settings",
//                 "Snapshot", "File", "Bytes", "Time", "Run"}]}
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

#include "cli/backup/job.hpp"
#include "cli/clock.hpp"
#include "core/base/time_text.hpp"
#include "sdk/os/json.hpp"

namespace skep::cli {
namespace {

// A volume's snapshot without a backup is kept this long, because its run may still be going.
constexpr std::chrono::days kOrphanAge{2};
constexpr std::chrono::hours kClockSkewMax{3};  // between the managers that write and read a backup

Result<Json> query_restic(const Restic& restic, Restic::Words words) {
  words.insert(words.begin(), {"--no-lock", "--json"});
  SKEP_TRY_ASSIGN(const std::string text, restic.run(words));
  Json json = parse_json<Json>(text, {.values = 20'000'000});
  if (json.is_discarded()) return fail(ErrorKind::internal, "restic's output isn't JSON");
  return json;
}

// What follows `prefix` in each of the snapshot's tags that begins with it.
Strings tag_values(const Json& snapshot, std::string_view prefix) {
  Strings values;
  for (const Json& tag : array_at(snapshot, "/tags")) {
    if (const std::string text = text_at(tag, ""); text.starts_with(prefix))
      values.push_back(text.substr(prefix.size()));
  }
  return values;
}

bool has_tag(const Json& snapshot, std::string_view tag) {
  return !tag_values(snapshot, tag).empty();
}

model::WallTime snapshot_time(const Json& snapshot) {
  return model::time_or_unset(text_at(snapshot, "/time"));
}

// Returns the ids of the snapshots to delete, given the complete backups that restic would "keep"
// and "remove". A partial backup displaces no other, and stays until all kept ones are newer.
Strings expired_snapshots(const Json& snapshots, const Json& verdict) {
  std::set<std::string> removed, needed_runs, ended_runs;
  for (const Json& one : array_at(verdict, "/remove")) removed.insert(text_at(one, "/id"));
  model::WallTime oldest;
  for (const Json& one : array_at(verdict, "/keep"))
    oldest = oldest ? std::min(oldest, snapshot_time(one)) : snapshot_time(one);
  Strings ids;
  for (const Json& one : snapshots) {
    if (!has_tag(one, "skep-backup")) continue;
    const bool goes = removed.contains(text_at(one, "/id")) ||
                      (has_tag(one, "partial") && snapshot_time(one) < oldest);
    if (goes) ids.push_back(text_at(one, "/id"));
    for (const char* prefix : {"run=", "uses="}) {
      for (const std::string& run : tag_values(one, prefix))
        (goes ? ended_runs : needed_runs).insert(run);
    }
  }
  for (const Json& one : snapshots) {
    const std::string run = model::join(tag_values(one, "run="), "");
    if (has_tag(one, "skep-volume") && !needed_runs.contains(run) &&
        (ended_runs.contains(run) || now() - snapshot_time(one) > kOrphanAge))
      ids.push_back(text_at(one, "/id"));
  }
  return ids;
}

}  // namespace

Result<Json> list_backups(const Restic& restic) {
  SKEP_TRY_ASSIGN(const Json found, query_restic(restic, {"snapshots", "--tag", "skep-backup"}));
  std::vector<Json> snapshots(found.begin(), found.end());
  std::ranges::stable_sort(snapshots, {}, &snapshot_time);
  // A backup that a wrong clock has dated in the future must not pass for the newest.
  const model::WallTime future = now() + kClockSkewMax;
  std::ranges::stable_partition(snapshots,
                                [&](const Json& one) { return snapshot_time(one) > future; });
  Json backups = Json::array();
  for (const Json& one : snapshots) {
    const auto number = [&](const char* prefix) {
      return model::parse_number<int64_t>(model::join(tag_values(one, prefix), "")).value_or(0);
    };
    backups.push_back({{"ID", text_at(one, "/short_id")},
                       {"Time", model::time_text(snapshot_time(one))},
                       {"Cluster", text_at(one, "/hostname")},
                       {"Complete", has_tag(one, "complete")},
                       {"Volumes", number("volumes=")},
                       {"Bytes", number("bytes=")}});
  }
  return backups;
}

Result<Json> read_backup(const Restic& restic, const std::string& id) {
  SKEP_TRY_ASSIGN(Json backup, query_restic(restic, {"dump", "--", id, "/backup.json"}));
  if (integer_at(backup, "/Format") != 1)
    return fail(ErrorKind::precondition, "backup " + id + " needs a newer version of skep");
  return backup;
}

Status check_backups(const Restic& restic) {
  SKEP_TRY_ASSIGN(const Json snapshots, query_restic(restic, {"snapshots"}));
  std::set<std::string> ids;  // restic 0.14 reports a new snapshot by its short id
  for (const Json& one : snapshots) ids.insert({text_at(one, "/id"), text_at(one, "/short_id")});
  for (const Json& one : snapshots) {
    if (!has_tag(one, "skep-backup")) continue;
    const std::string id = text_at(one, "/short_id");
    job_progress("Checking backup " + id);
    SKEP_TRY_ASSIGN(const Json backup, read_backup(restic, id));
    for (const Json& volume : array_at(backup, "/Volumes")) {
      if (!ids.contains(text_at(volume, "/Snapshot")))
        return fail(ErrorKind::not_found, "backup " + id + " has lost the snapshot of volume " +
                                              text_at(volume, "/Name"));
    }
  }
  return {};
}

Status prune_backups(const BackupJob& job) {
  const std::string host = "--host=" + text_at(job.request, "/Cluster");
  const auto ask_policy = [&](int64_t extra) -> Result<Json> {
    Strings query = {"forget", "--dry-run", host, "--tag=skep-backup,complete", "--group-by=host"};
    for (const std::string& rule : model::split(text_at(job.request, "/Keep"), ',')) {
      const Strings parts = model::split(rule, '=');  // skepd has checked it
      const int64_t count = model::parse_number<int64_t>(parts.at(1)).value() + extra;
      query.push_back("--keep-" + parts[0] + "=" + std::to_string(count));
    }
    SKEP_TRY_ASSIGN(const Json groups, query_restic(job.restic, query));
    return groups.empty() ? Json::object() : groups.front();
  };
  SKEP_TRY_ASSIGN(Json verdict, ask_policy(0));
  if (array_at(verdict, "/remove").empty()) return {};
  job_progress("Deleting old backups");
  SKEP_TRY_ASSIGN(const Json snapshots, query_restic(job.restic, {"snapshots", host}));
  // restic counts from the latest date, so backups from the future would displace the real ones.
  const int64_t ahead = std::count_if(snapshots.begin(), snapshots.end(), [](const Json& one) {
    return has_tag(one, "complete") && snapshot_time(one) > now();
  });
  if (ahead > 0) {
    SKEP_TRY_ASSIGN(verdict, ask_policy(ahead));
  }
  Strings words = expired_snapshots(snapshots, verdict);
  if (words.empty()) return {};
  words.insert(words.begin(), {"forget", "--prune"});
  SKEP_TRY(job.restic.run(words));
  for (const Json& one : snapshots) {
    if (has_tag(one, "skep-backup") && std::ranges::count(words, text_at(one, "/id")) > 0)
      job_says("Deleted the old backup " + text_at(one, "/short_id") + " of " +
               backup_time_text(model::time_text(snapshot_time(one))) + ".");
  }
  return {};
}

}  // namespace skep::cli
