// Reads restic's list of snapshots into a Catalog, and deletes by whole runs.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/job/repository.hpp"

#include <fcntl.h>
#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "cli/clock.hpp"
#include "core/base/text.hpp"
#include "features/backup/job/first_manifest.hpp"
#include "features/backup/json.hpp"
#include "features/backup/rules/state.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::backup {
namespace {

constexpr size_t kBackupIdLength = 8;
constexpr size_t kFileNameBytesMax = 200;
// A volume's snapshot without a backup is kept this long, because its run may still be going.
constexpr std::chrono::days kOrphanAge{2};
constexpr off_t kReserveBytes = 4 << 20;

// What follows `prefix` in each of the snapshot's tags that begins with it.
std::vector<std::string> tag_values(const Json& snapshot, std::string_view prefix) {
  std::vector<std::string> values;
  for (const Json& tag : cli::array_at(snapshot, "/tags")) {
    if (const std::string text = cli::text_at(tag, ""); text.starts_with(prefix))
      values.push_back(text.substr(prefix.size()));
  }
  return values;
}

// Empty unless the repository is a folder.
std::string reserve_path(const Work& work) {
  const std::string& location = work.job.request.repository.location;
  return location.starts_with('/') ? location + "/skep-reserve" : "";
}

// The volumes of a backup that isn't listed would pass for leftovers.
Status check_may_delete(const Catalog& catalog) {
  if (catalog.is_whole) return {};
  return fail(ErrorKind::unavailable,
              "nothing is deleted while a snapshot can't be read; try again, or run `skep backup "
              "check`");
}

// The snapshots of the backups `going`, and those of volumes that no other backup needs. Of a run that
// has left no backup, they go if they are from this cluster and from before `orphans_before`.
Restic::Words doomed(const Work& work, const Catalog& catalog, const std::vector<Listed>& going,
                     model::WallTime orphans_before) {
  Restic::Words ids;
  std::set<std::string> needed_runs, ended_runs;
  for (const Listed& one : catalog.backups) {
    const bool goes = std::ranges::count(going, one.snapshot, &Listed::snapshot) > 0;
    if (goes) ids.push_back(one.snapshot);
    (goes ? ended_runs : needed_runs).insert(one.runs.begin(), one.runs.end());
  }
  for (const Catalog::Volume& one : catalog.volumes) {
    const bool is_orphan = one.cluster == work.job.cluster && one.time < orphans_before;
    if (!needed_runs.contains(one.run) && (ended_runs.contains(one.run) || is_orphan))
      ids.push_back(one.snapshot);
  }
  return ids;
}

Status forget(const Work& work, Restic::Words snapshots, const std::vector<Listed>& backups,
              const Restic::Words& options) {
  if (snapshots.empty()) return {};
  tell_progress("Deleting backups");
  snapshots.insert(snapshots.begin(), options.begin(), options.end());
  snapshots.insert(snapshots.begin(), "forget");
  SKEP_TRY(work.restic.run(snapshots));
  for (const Listed& one : backups)
    tell("Deleted the backup " + one.id + " of " + second_text(one.time) + ".");
  return {};
}

Result<std::vector<Listed>> chosen_for_removal(const Work& work, const Catalog& catalog) {
  std::vector<Listed> going;
  for (const std::string& id : work.job.request.backups) {
    SKEP_TRY_ASSIGN(const Listed one, catalog.find(id));
    if (one.pinned)
      return fail(ErrorKind::conflict,
                  "backup " + id + " is pinned; first run `skep backup unpin " + id + "`");
    if (std::ranges::count(going, one.id, &Listed::id) == 0) going.push_back(one);
  }
  const auto is_good = [&](const Listed& one) {
    return one.complete && one.is_of(work.job.cluster);
  };
  const auto lost = std::ranges::count_if(going, is_good);
  if (lost == 0 || lost < std::ranges::count_if(catalog.backups, is_good) || work.job.request.force)
    return going;
  return fail(
      ErrorKind::conflict,
      "that would leave this cluster without a complete backup; add --force if you mean it");
}

// restic reuses the blocks that its index lists, so later backups must learn of the damage.
JobReport mark_as_damaged(const Work& work) {
  const auto text = [](const Restic::Write& write) { return write(kDamageAdvice); };
  const Result<Restic::Saved> marked = work.restic.save({"--tag=skep-damaged", "--stdin"}, text);
  if (!marked) tell("WARNING: later backups won't know of the damage: " + marked.error().message);
  return {.failure = kDamageAdvice, .is_damaged = true};
}

Result<JobReport> delete_and_prune(const Work& work, Catalog catalog,
                                   const std::vector<Listed>& going) {
  SKEP_TRY(forget(work, doomed(work, catalog, going, {INT64_MAX}), going, {}));
  std::erase_if(catalog.backups,
                [&](const Listed& one) { return std::ranges::count(going, one.id, &Listed::id); });
  JobReport report{.last_complete = model::WallTime()};
  for (const Listed& one : catalog.backups) {
    if (one.complete && one.is_of(work.job.cluster)) report.last_complete = one.time;
  }
  SKEP_TRY_ASSIGN(const Manifest newest, newest_manifest(work, catalog));
  report.copies = copies_in(newest);
  // Repacking needs room, so the files that are wholly unused go first, and again after it has failed.
  tell_progress("Freeing the space");
  const Restic::Words only_delete = {"prune", "--max-repack-size=0"};
  Result<std::string> pruned = work.restic.run(only_delete);
  if (pruned) pruned = work.restic.run({"prune"});
  if (!pruned && pruned.error().kind == ErrorKind::exhausted) pruned = work.restic.run(only_delete);
  if (!pruned) report.failure = "the space isn't freed yet: " + pruned.error().message;
  return report;
}

const Restic::Words kListWords = {"--no-lock", "--json", "snapshots"};

// `skipped` is as in Restic::run().
Result<Catalog> parse_catalog(const std::string& text, const std::string& skipped) {
  const Json snapshots = parse_json<Json>(text, {.values = 20'000'000});
  if (snapshots.is_discarded()) return fail(ErrorKind::internal, "restic's output isn't JSON");
  Catalog catalog;
  catalog.is_whole = skipped.empty();
  if (!catalog.is_whole) tell("WARNING: a backup may be missing from the list: " + skipped);
  for (const Json& one : snapshots) {
    const auto has = [&](const char* tag) {
      return std::ranges::count(tag_values(one, tag), "") > 0;
    };
    const auto value = [&](const char* prefix) { return model::join(tag_values(one, prefix), ""); };
    const auto number = [&](const char* prefix) {
      return model::parse_number<uint64_t>(value(prefix)).value_or(0);
    };
    const std::string id = cli::text_at(one, "/id"), cluster = cli::text_at(one, "/hostname");
    const model::WallTime time = model::time_or_unset(cli::text_at(one, "/time"));
    if (has("skep-volume")) catalog.volumes.push_back({id, cluster, value("run="), time});
    if (has("skep-damaged")) catalog.damage_marks.push_back(id);
    if (!has("skep-backup")) continue;
    // restic gives a snapshot a new id when its tags change, and remembers the first.
    const std::string first = one.contains("original") ? cli::text_at(one, "/original") : id;
    Listed& backup = catalog.backups.emplace_back(
        Listed{first.substr(0, kBackupIdLength), id, cluster, time, has("complete"), has("pinned"),
               number("volumes="), number("bytes="), tag_values(one, "uses="), value("stack=")});
    backup.runs.insert(backup.runs.begin(), value("run="));
  }
  sort_backups(catalog.backups, cli::now());
  return catalog;
}

}  // namespace

Result<Listed> Catalog::find(const std::string& id) const {
  const auto fits = [&](const Listed& one) { return id.size() >= 4 && one.id.starts_with(id); };
  const auto found = std::ranges::find_if(backups, fits);
  if (found != backups.end() && (found->id == id || std::ranges::count_if(backups, fits) == 1))
    return *found;
  return fail(ErrorKind::not_found,
              "the repository has no backup " + id + "; see `skep backup ls`");
}

Result<Catalog> read_catalog(const Restic& restic) {
  std::string skipped;
  SKEP_TRY_ASSIGN(const std::string text, restic.run(kListWords, &skipped));
  return parse_catalog(text, skipped);
}

std::optional<Catalog> try_catalog(const Restic& restic) {
  const std::optional<std::string> text = restic.try_briefly(kListWords);
  const Result<Catalog> catalog = parse_catalog(text.value_or(""), "");
  return catalog ? std::optional(*catalog) : std::nullopt;
}

Result<Manifest> read_manifest(const Restic& restic, const Listed& backup) {
  SKEP_TRY_ASSIGN(const std::string text,
                  restic.run({"--no-lock", "dump", "--", backup.snapshot, "/backup.json"}));
  // A newer skep may have changed any type, so the version is read by itself.
  Manifest manifest = decode_text<Manifest>(text).value_or(Manifest());
  const int64_t version = cli::integer_at(parse_json<Json>(text), "/Version");
  if (std::cmp_greater(version, kManifestVersion))
    manifest.version = static_cast<uint64_t>(version);
  if (version == 0) manifest = decode_first_manifest(text).value_or(Manifest());
  Status valid = validate(manifest);
  if (valid && manifest.entries.size() != backup.volumes) valid = validate(Manifest());
  if (!valid) return fail(valid.error().within("backup " + backup.id));
  return manifest;
}

Result<Manifest> newest_manifest(const Work& work, const Catalog& catalog) {
  for (auto one = catalog.backups.rbegin(); one != catalog.backups.rend(); ++one) {
    if (!one->is_of(work.job.cluster)) continue;
    Result<Manifest> manifest = read_manifest(work.restic, *one);
    if (manifest) return manifest;
    // Another error may pass, and an older manifest would then drop newer copies.
    if (manifest.error().kind != ErrorKind::invalid) SKEP_TRY(work.restic.reach());
    if (manifest.error().kind != ErrorKind::invalid) manifest = read_manifest(work.restic, *one);
    if (manifest) return manifest;
    tell("WARNING: " + manifest.error().message + "; see `skep backup check`");
  }
  return Manifest();
}

// A run is named after the time of its start.
bool is_of_run(const Copy& copy, const std::string& run) {
  const std::optional<int64_t> start = model::parse_number<int64_t>(run);
  return copy.run == run || copy.run.starts_with(run + "-") ||
         (start && copy.time.unix_ns >= *start);
}

Restic::Words volume_tags(const Work& work, const std::string& run) {
  return {"--host=" + work.job.cluster, "--tag=skep-volume,run=" + run};
}

std::pair<std::string, Restic::Words> volume_words(const Work& work, const std::string& run,
                                                   const std::string& name) {
  std::string file = name.substr(name.starts_with('/'), kFileNameBytesMax) + ".tar";
  // Only ASCII comes back from the manifest's JSON as it is, wherever the name was cut.
  std::ranges::replace_if(
      file, [](char c) { return c == '/' || c < ' ' || c > '~'; }, '-');
  Restic::Words words = volume_tags(work, run);
  words.insert(words.end(), {"--stdin", "--stdin-filename=" + file});
  return {"/" + file, words};
}

Result<std::pair<Listed, Restic::Saved>> write_backup(const Work& work, const std::string& run,
                                                      const Manifest& manifest,
                                                      Restic::Words words) {
  SKEP_TRY(os::write_file("backup.json", cli::indented(encode(manifest)) + "\n"));
  Listed backup{.cluster = manifest.cluster,
                .time = manifest.time,
                .complete = manifest.is_complete(),
                .volumes = manifest.entries.size(),
                .runs = {run},
                .stack = work.job.stack};
  if (!backup.stack.empty()) words.push_back("--tag=stack=" + backup.stack);
  for (const Entry& one : manifest.entries) {
    backup.bytes += one.copy.bytes;
    if (std::ranges::count(backup.runs, one.copy.run) > 0) continue;
    backup.runs.push_back(one.copy.run);
    words.push_back("--tag=uses=" + one.copy.run);
  }
  words.insert(words.end(), {"backup.json", "--host=" + backup.cluster,
                             fmt::format("--tag=skep-backup,{},run={},volumes={},bytes={}",
                                         backup.complete ? "complete" : "partial", run,
                                         backup.volumes, backup.bytes)});
  SKEP_TRY_ASSIGN(const Restic::Saved saved, work.restic.save(words));
  backup.snapshot = saved.snapshot;
  backup.id = saved.snapshot.substr(0, kBackupIdLength);
  return std::pair(backup, saved);
}

bool has_garbage(const Work& work, const Catalog& catalog) {
  const model::WallTime now = cli::now();
  return !doomed(work, catalog, expired(catalog.backups, work.job.cluster, work.job.retention, now),
                 now + -kOrphanAge)
              .empty();
}

Status apply_retention(const Work& work, const Catalog& catalog) {
  SKEP_TRY(check_may_delete(catalog));
  const model::WallTime now = cli::now();
  const std::vector<Listed> going =
      expired(catalog.backups, work.job.cluster, work.job.retention, now);
  return forget(work, doomed(work, catalog, going, now + -kOrphanAge), going, {"--prune"});
}

void keep_reserve(const Work& work) {
  const Descriptor file(::open(reserve_path(work).c_str(), O_WRONLY | O_CREAT, 0600));
  // Without the reserve, a backup is as good. A disk that is full will be reported by restic.
  if (file) posix_fallocate(file.get(), 0, kReserveBytes);
}

Result<JobReport> list_backups(const Work& work) {
  SKEP_TRY_ASSIGN(const Catalog catalog, read_catalog(work.restic));
  if (work.job.request.backups.empty()) return JobReport{.backups = catalog.backups};
  SKEP_TRY_ASSIGN(const Listed backup, catalog.find(work.job.request.backups[0]));
  SKEP_TRY_ASSIGN(const Manifest manifest, read_manifest(work.restic, backup));
  for (const Failure& one : manifest.failures) tell("No new copy of " + one.what + ": " + one.why);
  return JobReport{.entries = manifest.entries};
}

Result<JobReport> check_repository(const Work& work) {
  tell_progress("Checking the repository");
  Restic::Words words = {"check"};
  if (work.job.request.read_data) words.push_back("--read-data");
  const Result<std::string> checked = work.restic.run(words);
  if (!checked && checked.error().kind == ErrorKind::invalid) return mark_as_damaged(work);
  SKEP_TRY(checked);
  SKEP_TRY_ASSIGN(const Catalog catalog, read_catalog(work.restic));
  if (!catalog.damage_marks.empty() && !work.job.request.read_data)
    return fail(ErrorKind::invalid, kDamageAdvice);
  SKEP_TRY(forget(work, catalog.damage_marks, {}, {}));
  std::set<std::string> ids;  // restic 0.14 reports a new snapshot by its short id
  for (const Catalog::Volume& one : catalog.volumes)
    ids.insert({one.snapshot, one.snapshot.substr(0, kBackupIdLength)});
  for (const Listed& backup : catalog.backups) {
    tell_progress("Checking backup " + backup.id);
    const std::string way_out = "; delete it with `skep backup rm " + backup.id + "`";
    const Result<Manifest> manifest = read_manifest(work.restic, backup);
    if (!manifest && manifest.error().kind == ErrorKind::invalid)
      return fail(ErrorKind::invalid, manifest.error().message + way_out);
    SKEP_TRY(manifest);
    for (const Entry& one : manifest->entries) {
      if (!ids.contains(one.copy.snapshot))
        return fail(
            ErrorKind::not_found,
            "backup " + backup.id + " has lost the snapshot of volume " + one.item.name + way_out);
    }
  }
  return JobReport();
}

Result<JobReport> make_room(const Work& work) {
  // Leftovers can go at once if no run has begun or ended while the catalog was read.
  SKEP_TRY_ASSIGN(const Settings before, work.daemon.get(kBackupsPath).and_then(&decode<Settings>));
  SKEP_TRY_ASSIGN(Catalog catalog, read_catalog(work.restic));
  SKEP_TRY_ASSIGN(const Settings after, work.daemon.get(kBackupsPath).and_then(&decode<Settings>));
  if (before.running_on || before.revision != after.revision)
    return fail(ErrorKind::busy, "a backup is running; try again when it has ended");
  SKEP_TRY(check_may_delete(catalog));
  Result<std::vector<Listed>> going = chosen_for_removal(work, catalog);
  if (work.job.request.action == Action::prune && !work.job.retention.empty())
    going = expired(catalog.backups, work.job.cluster, work.job.retention, cli::now());
  SKEP_TRY(going);
  if (work.job.request.dry_run) {
    for (const Listed& one : *going)
      tell("Would delete the backup " + one.id + " of " + second_text(one.time) + ".");
    return JobReport();
  }
  ::unlink(reserve_path(work).c_str());
  const Result<JobReport> report = delete_and_prune(work, std::move(catalog), *going);
  keep_reserve(work);
  return report;
}

Result<JobReport> set_pinned(const Work& work) {
  const bool pins = work.job.request.action == Action::pin;
  SKEP_TRY_ASSIGN(const Catalog catalog, read_catalog(work.restic));
  Restic::Words words = {"tag", pins ? "--add=pinned" : "--remove=pinned"};
  for (const std::string& id : work.job.request.backups) {
    SKEP_TRY_ASSIGN(const Listed backup, catalog.find(id));
    words.push_back(backup.snapshot);
  }
  // Without an id, restic would tag every snapshot.
  if (work.job.request.backups.empty()) return fail(ErrorKind::invalid, "name a backup");
  SKEP_TRY(work.restic.run(words));
  return JobReport();
}

}  // namespace skep::backup
