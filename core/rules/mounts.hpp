// Validates a task's mounts from the spec alone, and handles volume and driver names.
//
// The error messages match Docker's. Docker reports some of them only when a node creates the
// container; we reject everything that the spec reveals before storing it. Only the node can check
// whether a bind source exists. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

inline constexpr size_t kMountsMax = 256;
inline constexpr size_t kVolumeNameLengthMax = 128;  // the driver contract's limit for object ids

// Docker's name for the volume driver that every node has, and the plugin that implements it.
inline constexpr std::string_view kLocalVolumeDriver = "local";
inline constexpr std::string_view kLocalVolumePlugin = "volume-local";
// The driver that takes the place of `local` for a volume that needs snapshots.
inline constexpr std::string_view kSnapshotVolumeDriver = "volume-btrfs";

// Whether such a volume is just a folder that skep keeps on a node. A mount that asks for a plain volume
// of `local` accepts any plain volume.
bool is_plain_volume(const VolumeDriverConfig& driver);

// Converts a user-supplied volume driver name to Docker's: "" and "volume-local" become "local".
// Other names are unchanged.
std::string volume_driver_name(std::string_view name);

// Checks that `name` has 2 to 128 letters, digits, '_', '.' and '-', the first a letter or digit.
Status validate_volume_name(std::string_view name);
// Like validate_volume_name(), but also accepts the clean, absolute path of a bind.
Status validate_data_name(std::string_view name);

Status validate_mounts(const std::vector<Mount>& mounts);

// Normalises "/a//b/", "/a/./b" and "/a/c/../b" to "/a/b". Requires: an absolute path.
std::string clean_path(std::string_view path);

// The drivers other than local that a node needs for these mounts, sorted and unique.
std::vector<std::string> foreign_volume_drivers(const std::vector<Mount>& mounts);

// The mount type's name in Docker's API, such as "bind", "volume" or "tmpfs".
std::string_view mount_type_name(MountType type);

}  // namespace skep::model
