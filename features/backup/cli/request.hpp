// What the commands of `skep backup` share: the flags for a repository, and asking a manager for a job.
// The commands only send requests, so the user's machine needs no restic.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"
#include "features/backup/messages.hpp"

namespace skep::backup {

// The flags that give access to a repository.
struct RepositoryFlags {
  std::optional<std::string> password_file, env_file, ssh_key, known_hosts, ca;

  // Declares the flags. This object must live as long as `command`.
  void add_to(const cli::Command& command);
  // Reads the files that the flags name, for the repository that `arguments` names. Without
  // --password-file, asks for the password on the terminal. Without an argument, returns an empty one.
  Result<Repository> read(const cli::Strings& arguments) const;
};

// Runs the job, shows its lines, and returns its report. If the request has a repository, the job runs
// on the daemon's own node, which needn't be in a cluster. Otherwise it runs on a manager that can
// reach the cluster's repository.
Result<JobReport> request_job(const cli::Daemon& daemon, const JobRequest& request);

// See CliFeature::save_stack.
Result<std::string> save_stack(const cli::Daemon& daemon, const std::string& stack);

Result<Settings> read_settings(const cli::Daemon& daemon);

// Adds `restore` to the group `skep backup`.
void add_restore_command(const cli::Command& group, const cli::Daemon& daemon);

}  // namespace skep::backup
