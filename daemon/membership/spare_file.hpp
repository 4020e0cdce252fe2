// Keeps a backup, PATH.spare, of each small file with the node's identity or cluster addresses.
//
// The original is authoritative, so an operator may edit it. The spare is used only if the original
// is missing or is a truncated version of the spare, as after a power cut on a disk that ignores
// flushes. A spare isn't flushed; skepd rewrites it at startup if it differs. All calls block, and
// log their failures.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"

namespace skep::membership {

// Restores `path` from its backup PATH.spare, if it is missing or truncated. Call before reading
// it.
void restore_from_spare(const std::string& path);
// Updates the backup copy of the file at `path`. Call this after the file was written, or was read
// and found valid.
void update_spare(const std::string& path);
// Removes the backup PATH.spare. Call this before removing or shortening the file at `path`, or
// restore_from_spare() would take that for damage and bring the old content back.
void remove_spare(const std::string& path);

// The name that drivers use for this node. It appears in container labels, cgroups and bridges.
// Returns the name stored in `file`, storing `hostname` there on first use, so a renamed machine
// still finds its containers. Blocks for a flush. Errors: internal, with the path.
Result<std::string> persistent_name(const std::string& file, const std::string& hostname);

}  // namespace skep::membership
