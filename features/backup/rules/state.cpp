// Validates the settings, follows the schedule, and keeps the history of runs short.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/rules/state.hpp"

#include <algorithm>

#include "core/store/view.hpp"
#include "features/backup/rules/retention.hpp"

namespace skep::backup {
namespace {

constexpr std::chrono::hours kOverdueAfter{1};
// All of these are in the cluster's row, which many writes repeat.
constexpr size_t kRunsKept = 10;
constexpr size_t kFailureBytesMax = 1000;
constexpr size_t kCopiesBytesMax = 80 << 10;  // about 1 000 volumes

}  // namespace

Status validate(const model::Backups& backups) {
  const std::string& location = backups.location;
  if (!location.starts_with('/') && !location.starts_with("sftp:") &&
      (!location.starts_with("s3:") || location.find('@') != std::string::npos)) {
    return fail(ErrorKind::invalid,
                "name a repository as s3:HOST/BUCKET, as sftp:USER@HOST:/FOLDER, or as the "
                "absolute path of a folder on the manager");
  }
  return validate_retention(backups.keep);
}

model::Backups advance(const store::View& view, const Observer& observer) {
  model::Backups next = view.cluster()->backups;
  const auto note_failure = [&](const std::string& why) {
    note_run(next, {.started_at = observer.now, .ended_at = observer.now, .failure = why});
  };
  if (next.running_on) {
    const store::Row<model::Node> node = view.node(next.running_on);
    const bool is_lost = !node || !node->manager || node->is_down();
    if (next.running_on == observer.self || (is_lost && observer.self == observer.leader))
      note_failure("its manager stopped or was cut off; `skep backup run` repeats it");
    return next;
  }
  const model::NodeId maker = next.folder_node ? next.folder_node : observer.leader;
  if (next.location.empty() || maker != observer.self) return next;
  const Result<model::Schedule> schedule = model::parse_schedule(next.schedule);
  const Result<model::TimeZone> zone =
      schedule.and_then([&](const model::Schedule& one) { return observer.find_zone(one.zone); });
  if (!zone) {
    if (last_failure(next) != zone.error().message) note_failure(zone.error().message);
  } else if (advance_schedule(next.times, *schedule, *zone, observer.now, model::LastRun::ended)) {
    next.running_on = observer.self;
  }
  return next;
}

void note_run(model::Backups& backups, model::BackupRun run) {
  backups.running_on = {};
  backups.progress.clear();
  if (run.complete) backups.succeeded_at = run.ended_at;
  run.failure.resize(std::min(run.failure.size(), kFailureBytesMax));
  backups.runs.push_back(std::move(run));
  if (backups.runs.size() > kRunsKept) backups.runs.erase(backups.runs.begin());
}

std::string last_failure(const model::Backups& backups) {
  return backups.runs.empty() ? "" : backups.runs.back().failure;
}

std::vector<model::BackupCopy> copies_in(const Manifest& manifest) {
  std::vector<model::BackupCopy> copies;
  for (const Entry& one : manifest.entries)
    copies.push_back(
        {one.item.key(), one.copy.time, one.copy.bytes, one.copy.lacked_room, one.item.data});
  std::ranges::stable_sort(copies, {}, &model::BackupCopy::time);
  size_t bytes = 0;
  std::erase_if(copies, [&](const model::BackupCopy& one) {
    return (bytes += one.key.size() + sizeof one.time + sizeof one.bytes + sizeof one.data) >
           kCopiesBytesMax;
  });
  return copies;
}

KnownCopies::KnownCopies(const model::Backups& backups) {
  for (const model::BackupCopy& copy : backups.copies)
    copies_[copy.data ? copy.data.str() : copy.key] = copy;
}

model::BackupCopy KnownCopies::of(const Item& item) const {
  auto found = copies_.find(item.data.str());
  if (found == copies_.end()) found = copies_.find(item.key());
  return found == copies_.end() ? model::BackupCopy() : found->second;
}

std::string why_overdue(const model::Backups& backups, model::WallTime now) {
  if (!backups.times.next || now - backups.times.next <= kOverdueAfter) return "";
  if (backups.running_on) return "the one before it is still running";
  if (!backups.folder_node) return "the leader hasn't started it";
  return "the repository is a folder on node " + backups.folder_node.str() +
         ", which must be a running manager";
}

}  // namespace skep::backup
