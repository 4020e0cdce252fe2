// Atomically replaces all files of a volume, by way of a staging folder inside it. Requires that
// enter_sandbox() has made the volume the working directory.
//
// All calls block. Errors name the file, and are `exhausted` if the disk is full. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "lib/archive/sandbox.hpp"

namespace skep::archiver {

// The id, and the staging folder, of every copy of an upload (uploads.hpp). They are always the same,
// so each attempt cleans up after the last one.
inline constexpr const char* kFillId = "of-the-files-of-a-stack-folder";
inline const std::string kFillStaging = std::string(".skep-restore-") + kFillId;

// Whether a top-level entry of the volume is user data. Everything is, except for a restore's
// staging folder and an empty lost+found.
bool is_data(const std::string& name);
// Calls `fill` with an empty staging folder, which is the working directory while it runs. Leaves the
// volume's files alone. Call tidy() with the same `id` afterwards.
Status stage_files(const std::string& id, const std::function<Status(const Tree&)>& fill);
// Replaces all of the volume's files. The callback `fill` creates the new files in an empty staging
// folder, which is the working directory while it runs. Call tidy() with the same `id` afterwards.
// If `only` isn't empty, replaces just the regular file of that name.
Status replace_files(const std::string& id, const std::string& only,
                     const std::function<Status(const Tree&)>& fill);
// The ids of all staging folders left in the volume at `path`. Works before enter_sandbox().
Result<std::vector<std::string>> interrupted_copies(const std::string& path);
// Finishes a replace_files() that has committed, or rolls back one that hasn't. Idempotent.
Status tidy(const std::string& id);

}  // namespace skep::archiver
