// What skep-archive does with files. Each function works on the root folder of the process, which is
// also its working directory (see main.cpp).
//
// All calls block. Errors name the file, and are `exhausted` if the disk is full. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "daemon/archive/streams.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::archiver {

// Turns a system call's negative result into "WHAT: " and the text of errno.
Status must(long result, const std::string& what);
// Makes `folder` the root and the working directory.
Status enter_root(const Descriptor& folder);
// Calls `visit` for each name in the open folder, which errors call `path`.
Status each_name(Descriptor folder, const std::string& path,
                 const std::function<Status(const std::string&)>& visit);

// Sends the size of all files as `progress`.
Status measure();
// Sends all files as an archive.
Status pack();
// The digest that pack() would send. Reads the disk and not its cache, if the files are synced.
Result<uint64_t> digest_on_disk();
// Extracts an archive, and reads `input` to its end. Errors: invalid for a bad archive.
Status unpack(Decompressor& input);

// Whether a name in the root is the user's, unlike a staging folder or an empty lost+found.
bool is_data(const std::string& name);
// Replaces all files with those that `fill` makes in an empty root. Call tidy() afterwards.
Status replace_files(const std::string& id, const std::function<Status()>& fill);
// The ids of the copies that have a staging folder in the volume at `path`.
Result<std::vector<std::string>> interrupted_copies(const std::string& path);
// Completes or undoes replace_files(), wherever that has stopped. Idempotent.
Status tidy(const std::string& id);

}  // namespace skep::archiver
