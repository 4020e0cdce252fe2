// The actions of skep-backup, the program that skepd starts on a manager for all that needs restic.
//
// It decides nothing: it carries out the plans that skepd serves, and reports what happened. It is
// plain blocking code that calls skepd's API as an administrator. Its working directory is a private
// folder in memory. See docs/internals/volumes.md#backups.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "features/backup/job/restic.hpp"

namespace skep::backup {

// What an action works with.
struct Work {
  const Job& job;
  const cli::Daemon& daemon;  // this node's skepd
  const Restic& restic;
};

// Shows a line to the user.
void tell(const std::string& line);
// Shows a line that the next output replaces. May be called often.
void tell_progress(const std::string& line);
// "1.2GB of 3GB".
std::string share_text(uint64_t done_bytes, uint64_t total_bytes);

// `own_folder` is the job's working directory.
Result<JobReport> open_or_create(const Work& work, const std::string& own_folder);  // init.cpp
Result<JobReport> save_backup(const Work& work);                                    // save.cpp
Result<JobReport> restore_backup(const Work& work);                                 // restore.cpp

}  // namespace skep::backup
