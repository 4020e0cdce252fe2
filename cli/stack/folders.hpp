// Brings a Compose project's folders to the cluster, as stored images from which nodes fill volumes.
//
// An image is named skep.invalid/STACK_HASH:VERSION, so no registry is ever found for it. A filled
// volume has that name in a label, which tells a later deploy whether the folder has changed. Such a
// deploy leaves the volume and the services as they are, unless the user asks for a refill.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "cli/client/daemon.hpp"
#include "compose/translate.hpp"

namespace skep::cli {

struct FolderOptions {
  std::vector<std::string> refill;  // paths, relative to the project, whose volumes are overwritten
  bool dry_run = false;
};

// Uploads what the managers lack, and writes the images' names into the specs `services`. Prints what
// it does. Errors: invalid; too_large; not_found if an upload has vanished; those of the daemon.
Status send_folders(const Daemon& daemon, const compose::Project& project,
                    const std::vector<compose::Upload>& uploads, const FolderOptions& options,
                    Json& services);

// Removes the stack's images that neither a service nor a rollback needs. A failure is only printed,
// because the next deploy tries again.
void remove_unused_folders(const Daemon& daemon, const std::string& stack);

}  // namespace skep::cli
