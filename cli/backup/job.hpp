// Backup jobs: the part of `skep backup` that needs restic, and therefore runs on a manager.
//
// The user's command posts a request to skepd. skepd starts this program again, as `skep backup
// job`, adds the stored credentials to the request, and relays the job's output to the user. The
// job is plain blocking code that calls skepd's API as an administrator. Its working directory is
// a private folder in memory. See docs/internals/decisions/0138.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/backup/restic.hpp"
#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"

namespace skep::cli {

// The API's prefix; daemon/api/skep/backups.cpp describes the requests.
inline const std::string kBackupsPath = "/skep/v1/backups";
// The unfinished restores; see daemon/api/skep/restores.cpp.
inline const std::string kRestoresPath = kBackupsPath + "/restores";

// --- on the user's machine

// The flags that give access to a repository.
struct RepositoryFlags {
  std::optional<std::string> password_file, env_file, ssh_key, known_hosts, ca;

  // Declares the flags. This object must live as long as `command`.
  void add_to(const Command& command);
  // Reads the files that the flags name, and returns the JSON for Restic::open(). Without
  // --password-file, asks for the password on the terminal.
  Result<Json> read(const std::string& location) const;
};

// Runs the job `request`, which has an "Action", shows its progress, and returns its result. If the
// request has a "Repository", the job runs on the daemon's own node, which needn't be in a cluster.
// Otherwise it runs on a manager that can reach the cluster's repository.
Result<Json> request_job(const Daemon& daemon, const Json& request);

// Asks the manager and all nodes for the volumes that a backup should consider. Returns {"Volumes",
// "Nodes"}, as in backup.json. A node that didn't answer has an "Error".
Result<Json> survey_volumes(const Daemon& daemon);
// Tells the user which volumes of that `survey` aren't saved, although no label says `off`.
void warn_of_unsaved(const Json& survey);

// Makes the request for `action`, with the repository that `arguments` names, if any.
Result<Json> job_request(const char* action, const RepositoryFlags& flags,
                         const Strings& arguments);
// "2026-08-04T10:00:00.123Z" as "2026-08-04 10:00:00 UTC".
std::string backup_time_text(const std::string& time);
// Adds `restore` to the group `skep backup`.
void add_backup_restore(const Command& group, const Daemon& daemon);

// --- on the manager

// What an action works with. Lines that it writes to standard error are shown to the user.
struct BackupJob {
  const Daemon& daemon;  // this node's skepd
  const Restic& restic;
  // The user's request. skepd has added "Cluster", the cluster's id or "", and "ImageFolder".
  const Json& request;
};

// Shows a line to the user.
void job_says(const std::string& line);
// Shows a line that the next output replaces, if the user has a terminal. May be called often.
void job_progress(const std::string& line);

// Returns the backups of all clusters in the repository, the oldest first:
// [{"ID", "Time", "Cluster", "Complete", "Volumes", "Bytes"}]. "ID" is a restic snapshot's short id.
Result<Json> list_backups(const Restic& restic);
// Returns the backup.json of the backup `id`; repository.cpp describes it.
Result<Json> read_backup(const Restic& restic, const std::string& id);
// Checks that each backup still has the snapshots of its volumes.
Status check_backups(const Restic& restic);
// Deletes this cluster's backups that the retention doesn't keep, and what failed runs have left.
Status prune_backups(const BackupJob& job);
// The action "run": makes one backup. Returns {"ID", "Complete", "Failure", "Labelled"}.
Result<Json> save_backup(const BackupJob& job);
// The action "restore". Returns the plan that it has carried out (daemon/api/skep/restores.cpp).
// "Starting" is added: the names of the new services, and of those whose volumes were filled.
Result<Json> restore_backup(const BackupJob& job);

// Carries out the request on standard input, and returns the exit code.
int serve_job(const Daemon& daemon);

}  // namespace skep::cli
