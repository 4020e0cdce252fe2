// Brings a Compose project's folders to the cluster, as stored images from which nodes fill volumes.
//
// This file treats the folders of a deploy together. project_folder.hpp has the steps for each.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"
#include "compose/translate.hpp"

namespace skep::cli {

struct FolderOptions {
  // Paths, relative to the project. The first get the user's files, and the second keep the program's.
  std::vector<std::string> refill, keep;
  bool dry_run = false;
  bool quiet = false;
};

// Tells `project` what the cluster has of it. `deployed` has the stack's services. Errors: conflict if
// another stack has the data of one of its new folders; those of the daemon.
Status find_deployed_folders(const Daemon& daemon, const Json& deployed, compose::Project& project);

// Uploads what the managers lack, and writes the images' names and the folders' secrets into the deploy
// request `body`. `deployed` has the stack's present services. Prints what it does, and returns its
// warnings. Errors: conflict, with nothing changed, if the program has changed an edited file too;
// invalid; too_large; not_found if an upload has vanished; those of the daemon.
Result<Strings> send_folders(const Daemon& daemon, const compose::Project& project,
                             const std::vector<compose::Upload>& uploads,
                             const FolderOptions& options, const Json& deployed, Json& body);

// Removes the stack's images that neither a service nor a rollback needs. A failure is only printed,
// because the next deploy tries again.
void remove_unused_folders(const Daemon& daemon, const std::string& stack);

}  // namespace skep::cli
