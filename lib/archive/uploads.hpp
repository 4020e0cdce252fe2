// Tells the uploaded files in a project's folder from the program's own, and applies a new upload.
//
// Each uploaded file carries a *mark*: an extended attribute with a hash of its path and content. The
// folder itself has the sum of all marks, which shows whether one of them is gone, the upload's id, and
// a filter of the names. The attributes are in the namespace `trusted`, which containers can't see. Backups and moves
// keep them, so no list has to travel beside the volume.
//
// Only contents count, because entrypoints run chown and touch: not an owner, a mode or a time, and
// neither a folder nor a new file that is empty.
//
// An edit changes the files in place, one by one, as an editor on the node would, because other
// services may be using the folder. If it is interrupted, the next one completes it.
//
// Call enter_sandbox() first. All calls block. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "lib/archive/copy.hpp"

namespace skep::archiver {

// Called for each file and each piece of content. An error ends the work.
using Pulse = std::function<Status()>;

enum class UploadKind : uint8_t { folder, file };  // what the Compose file mounts

// What a folder has, compared with its last upload.
struct FolderSurvey {
  std::set<std::string> uploaded{};  // the paths of the uploaded files, such as "./conf/site.conf"
  std::set<std::string> own{};       // those of the program's files
  // Why the folder has become the program's, so that no edit may change it; empty if it hasn't. The
  // sets are then incomplete.
  std::string taken_because;

  bool is_written() const { return !own.empty() || !taken_because.empty(); }
};

// Returns the id of the folder's upload. Empty if it has none, or if an edit was interrupted.
std::string upload_of(const Tree& folder);
// A number that changes with any write to the folder. It reads no content.
Result<uint64_t> folder_stamp(const Tree& folder, const Pulse& pulse);
Result<FolderSurvey> survey_folder(const Tree& folder, const Pulse& pulse);

// Marks all files in `staged` as those of the upload `id`.
Status mark_upload(const Tree& staged, const std::string& id, const Pulse& pulse);
// Replaces the uploaded files in `folder` with those in `staged`, which is on the same mount and is
// used up. Errors: conflict, with nothing changed, if the folder has become the program's, or if one
// of the program's files is in the way.
Status apply_upload(const Tree& folder, const Tree& staged, const std::string& id, UploadKind kind,
                    const Pulse& pulse);

}  // namespace skep::archiver
