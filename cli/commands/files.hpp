// A service's configs and secrets on the command line: --config, --secret, and their -add and -rm
// forms. files.cpp also has the commands `skep config` and `skep secret`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <string>

#include "cli/client/daemon.hpp"
#include "cli/commands/spec_lists.hpp"
#include "core/rules/files.hpp"

namespace skep::cli {

// Parses "NAME" or "source=NAME,target=FILE,uid=0,gid=0,mode=0444" as a reference without an id.
// Errors: invalid.
Result<model::FileReference> parse_file_reference(const std::string& text);

// The requested changes to a service's configs and secrets, in the order of model::kFileKinds.
using FileChanges = std::array<ListChange, std::size(model::kFileKinds)>;

// Changes the config and secret references in a service's spec. References are removed by the name
// of their source. An added reference replaces an existing reference with the same target. Errors:
// the daemon's, such as not_found.
Status edit_files(const FileChanges& changes, const Daemon& daemon, Json& spec);

}  // namespace skep::cli
