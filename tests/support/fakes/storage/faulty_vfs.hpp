// FaultyDisk's SQLite interface. Only FaultyDisk uses it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <string>

struct sqlite3_vfs;

namespace skep::testing {

class FaultyDisk;

std::string unique_vfs_name(const FaultyDisk* disk);
// `name` must outlive the returned VFS, which the caller unregisters.
std::unique_ptr<sqlite3_vfs> register_vfs(FaultyDisk& disk, const std::string& name);

}  // namespace skep::testing
