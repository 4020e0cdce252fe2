// Applies a new upload to a project's folder, file by file. That is an *edit*.
//
// Each file is compared with its base (uploads.hpp). If only the upload has changed it, the upload's
// version arrives. If only the program has, that version stays. If both have, differently, that is a
// *conflict*: the file stays as it is, and is a conflict again at the next edit.
//
// Some files make sense only together, and so arrive or stay as one *unit*: a database's folder, and an
// SQLite file with its journals. Two states of a database may well differ in separate files.
//
// An edit changes the files in place, as an editor on the node would, because other services may be using
// the folder. For the same reason it never replaces a file with an equal one. If it is interrupted, the
// next one completes it.
//
// Call enter_sandbox() first. All calls block. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "lib/archive/uploads.hpp"

namespace skep::archiver {

// The paths of the units that are in conflict. That of a database's folder ends in a slash.
using Conflicts = std::set<std::string>;

// Returns the conflicts that `upload` has with the volume, whether or not the order settles them.
// Changes nothing. Errors: invalid if the order would take a piece of a unit.
Result<Conflicts> find_conflicts(const Tree& volume, const UploadList& upload,
                                 const EditOrder& order, const Pulse& pulse);

// Applies the upload in `staged`, which is on the same mount and is used up. Returns the conflicts that
// remain; all else has arrived. Errors: those of find_conflicts().
Result<Conflicts> apply_upload(const Tree& volume, const Tree& staged, const EditOrder& order,
                               const Pulse& pulse);

}  // namespace skep::archiver
