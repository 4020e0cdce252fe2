// Creates, copies and deletes btrfs subvolumes, by the kernel's ioctls.
//
// Paths are absolute. All functions block, may run on any thread, and throw std::system_error.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <cstdint>
#include <filesystem>

#include "sdk/os/descriptor.hpp"

namespace skep::volume_btrfs {

namespace fs = std::filesystem;
using Uuid = std::array<uint8_t, 16>;

// Throws errno, unless `succeeded`. The message is "can't ACTION PATH".
void check(bool succeeded, const char* action, const fs::path& path);
// Follows no symbolic link at the end of the path.
Descriptor open_folder(const fs::path& path);

void create_subvolume(const fs::path& path);
enum class Access : uint8_t { read_only, writable };
// The snapshot has all that was written before the call, and is on the disk when the call returns.
void snapshot_subvolume(const fs::path& from, const fs::path& to, Access access);
// Deletes a subvolume with all that are nested in it. Their space is freed later. Succeeds if nothing
// is at `path`.
void delete_subvolume(const fs::path& path);
// A snapshot has an empty folder in place of each nested subvolume.
bool has_nested_subvolume(const fs::path& path);
// Waits until the rename of a subvolume to `path` is on the disk, with all changes of names before it.
void commit_rename(const fs::path& path);
// Begins to free the space of deleted subvolumes, which btrfs would otherwise put off for half a minute.
void free_deleted(const fs::path& folder);

Uuid uuid_of(const fs::path& path);
// The number of the transaction that has made the subvolume.
uint64_t transaction_of(const fs::path& path);

}  // namespace skep::volume_btrfs
