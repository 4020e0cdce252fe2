// Brings a Compose project's folders to the cluster, as stored images from which nodes fill volumes.
//
// An image is named skep.invalid/STACK_HASH:VERSION, so no registry is ever found for it. An edit gives
// the mount another image, and so the service new tasks. The node decides whether the edit may arrive.
// The client asks it first, to spare a database the upload and the restart.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "cli/grammar/grammar.hpp"
#include "compose/translate.hpp"

namespace skep::cli {

struct FolderOptions {
  std::vector<std::string> refill;  // paths, relative to the project, whose volumes are overwritten
  bool dry_run = false;
  bool quiet = false;
};

// Uploads what the managers lack, and writes the images' names and the folders' secrets into the deploy
// request `body`. `deployed` has the stack's present services. Prints what it does, and returns its
// warnings. Errors: invalid; too_large; not_found if an upload has vanished; those of the daemon.
Result<Strings> send_folders(const Daemon& daemon, const compose::Project& project,
                             const std::vector<compose::Upload>& uploads,
                             const FolderOptions& options, const Json& deployed, Json& body);

// The warning about an edit that hasn't arrived. `what` is a path, a colon and the reason.
std::string refused_edit_warning(const std::string& what);

// Removes the stack's images that neither a service nor a rollback needs. A failure is only printed,
// because the next deploy tries again.
void remove_unused_folders(const Daemon& daemon, const std::string& stack);

}  // namespace skep::cli
