// The layout of skep's backups in a restic repository: lists, writes, checks and deletes them.
//
// All snapshots have the cluster's id as their host, and the tag run=RUN. There are three kinds:
//
//   tag skep-volume   the file /NAME.tar of one volume, or those of several small ones. One that later backups may
//                     reuse has run=RUN-NUMBER, so that it keeps no other snapshot from being deleted
//   tag skep-backup   /backup.json (the Manifest), /cluster.snapshot and /images/IMAGE/BLOB. More
//                     tags: complete or partial, volumes=COUNT, bytes=COUNT, uses=RUN for each other
//                     run that it needs, and perhaps pinned and stack=NAME
//   tag skep-damaged  no data: a check has found damage. New backups may share the damaged blocks
//
// A run writes its skep-backup last. A volume's snapshot counts only if a manifest lists it. All
// calls block, and fail with restic's errors.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/backup/job/job.hpp"

namespace skep::backup {

// What a repository holds, of all clusters.
struct Catalog {
  struct Volume {
    std::string snapshot, cluster, run;
    model::WallTime time;
  };
  std::vector<Listed> backups;  // the oldest first
  std::vector<Volume> volumes;
  std::vector<std::string> damage_marks;  // the snapshots
  bool is_whole = true;                   // false: a snapshot couldn't be read, and may be a backup

  // `id` may be the first four or more characters of one backup's. Errors: not_found.
  Result<Listed> find(const std::string& id) const;
};

inline constexpr char kDamageAdvice[] =
    "the repository is damaged; start a new one with `skep backup init`, or repair it with restic "
    "and run `skep backup check --read-data`";

// Warns if the catalog isn't whole.
Result<Catalog> read_catalog(const Restic& restic);
// The same, but gives up after a few seconds, and says nothing of why it has failed.
std::optional<Catalog> try_catalog(const Restic& restic);
// Errors: also invalid if it is damaged, and precondition if a newer skep has written it.
Result<Manifest> read_manifest(const Restic& restic, const Listed& backup);
// The manifest of the cluster's newest backup that can be read; an empty one if it has none.
Result<Manifest> newest_manifest(const Work& work, const Catalog& catalog);

// Whether `copy` has its item as it was during `run`, and not as in some backup before.
bool is_of_run(const Copy& copy, const std::string& run);

// The words for Restic::save() that mark a snapshot as one with volumes.
Restic::Words volume_tags(const Work& work, const std::string& run);
// The words for Restic::save() that write the volume `name` in the run `run`. The first names its file.
std::pair<std::string, Restic::Words> volume_words(const Work& work, const std::string& run,
                                                   const std::string& name);
// Writes the snapshot that makes the run a backup. `paths` are the other files and folders for it.
Result<std::pair<Listed, Restic::Saved>> write_backup(const Work& work, const std::string& run,
                                                      const Manifest& manifest,
                                                      Restic::Words paths);

// Whether apply_retention() would delete anything.
bool has_garbage(const Work& work, const Catalog& catalog);
// Deletes this cluster's backups that the retention doesn't keep, and what old runs have left.
Status apply_retention(const Work& work, const Catalog& catalog);
// In a folder, restic needs room for its lock and its index even to delete. This keeps some back.
void keep_reserve(const Work& work);

Result<JobReport> list_backups(const Work& work);      // the action `ls`
Result<JobReport> check_repository(const Work& work);  // the action `check`
Result<JobReport> make_room(const Work& work);         // the actions `rm` and `prune`
Result<JobReport> set_pinned(const Work& work);        // the actions `pin` and `unpin`

}  // namespace skep::backup
