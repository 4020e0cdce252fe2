// Replaces all files of a volume at once. The volume is the working directory in the sandbox.
//
// All calls block. Errors name the file, and are `exhausted` if the disk is full. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "sdk/archive/sandbox.hpp"

namespace skep::archiver {

// Whether a name in the volume is the user's, unlike a staging folder or an empty lost+found.
bool is_data(const std::string& name);
// Replaces all files with those that `fill` makes in an empty tree, which is the working directory
// meanwhile. Call tidy() afterwards.
Status replace_files(const std::string& id, const std::function<Status(const Tree&)>& fill);
// The ids of the copies that have a staging folder in the volume at `path`. Needs no sandbox.
Result<std::vector<std::string>> interrupted_copies(const std::string& path);
// Completes or undoes replace_files(), wherever that has stopped. Idempotent.
Status tidy(const std::string& id);

}  // namespace skep::archiver
