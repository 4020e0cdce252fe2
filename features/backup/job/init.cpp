// Opens a repository, or creates one where there is nothing of another.
//
// A repository that has lost its file `config`, or is half copied, looks like none to restic. Before 0.17,
// `restic init` then adds a second key. If that has the same password, the old backups may not open even
// after their `config` is back. No command of restic lists a store without that file, or deletes it again.
//
// So a folder is examined here. In a remote store, an old restic creates the repository *on trial*, under
// another password, and it gets the user's only once it has proved to be empty. A trial that finds other
// files leaves a `config` to overwrite, and a key that the user's password doesn't open.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <filesystem>

#include "features/backup/job/repository.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::backup {
namespace {

// The trial's password follows from the user's, so that a repeated command can finish the trial.
constexpr char kTrialSuffix[] = " (on trial)";

Status check_folder_has_no_repository(const std::string& location) {
  namespace fs = std::filesystem;
  for (const char* part : {"/keys", "/snapshots", "/index", "/data"}) {
    std::error_code error;
    for (fs::recursive_directory_iterator one(location + part, error), end; !error && one != end;
         one.increment(error)) {
      if (!one->is_directory(error)) return fail(Restic::remains_found());
    }
    if (error && error != std::errc::no_such_file_or_directory)
      return fail(ErrorKind::unavailable,
                  "nothing was created; can't read " + location + part + ": " + error.message());
  }
  return {};
}

// Gives the repository the user's password if it has nothing but the trial's key.
Status finish_trial(const Restic& trial, const std::string& password) {
  for (const auto& [kind, own] : {std::pair("keys", 1), {"snapshots", 0}, {"packs", 0}}) {
    SKEP_TRY_ASSIGN(const std::string ids, trial.run({"--no-lock", "list", kind}));
    if (std::ranges::count(ids, '\n') == own) continue;
    return fail(
        ErrorKind::conflict,
        "that location has files of a repository that has lost its file `config`; put that "
        "back in place of the one that restic has just written, or choose another location");
  }
  SKEP_TRY(os::write_file("password", password));
  SKEP_TRY(trial.run({"key", "passwd", "--new-password-file=password"}));
  return {};
}

// `why_closed` is why the repository didn't open.
Status create_repository(const Work& work, const std::string& own_folder, const Error& why_closed) {
  const Repository& wanted = work.job.request.repository;
  const bool is_folder = wanted.location.starts_with('/');
  Repository on_trial = wanted;
  on_trial.password += kTrialSuffix;
  SKEP_TRY_ASSIGN(const Restic trial, Restic::open(on_trial, own_folder, {}));
  if (why_closed.kind == ErrorKind::denied && !is_folder && trial.reach())
    return finish_trial(trial, wanted.password);
  if (why_closed.kind == ErrorKind::unavailable)
    return fail(why_closed.within(
        "nothing was created; make sure that the manager may read that location"));
  // `restic init` of 0.14 overwrites the key to all backups in a bucket that it fails to read.
  if (why_closed.kind != ErrorKind::not_found) return fail(why_closed);
  if (is_folder) SKEP_TRY(check_folder_has_no_repository(wanted.location));
  SKEP_TRY_ASSIGN(const bool is_safe, is_folder ? true : work.restic.init_looks_for_remains());
  SKEP_TRY((is_safe ? work.restic : trial).run({"init"}));
  return is_safe ? Status() : finish_trial(trial, wanted.password);
}

}  // namespace

Result<JobReport> open_or_create(const Work& work, const std::string& own_folder) {
  // A repository in the job's own folder, which is in memory, would vanish at once.
  if ((work.job.request.repository.location + "/").starts_with(own_folder + "/"))
    return fail(ErrorKind::invalid, "skepd uses " + own_folder + " itself; choose another folder");
  const Status reached = work.restic.reach();
  if (!reached) SKEP_TRY(create_repository(work, own_folder, reached.error()));
  keep_reserve(work);
  tell(reached ? "Opened the existing repository." : "Created the repository.");
  return JobReport();
}

}  // namespace skep::backup
