// Decides which images a node removes when its disk fills, and when it is too full for new tasks.
//
// An image is removed only if it can be pulled again: it has a registry digest, and no user loaded
// or tagged it. It is kept while a container uses it, and for a minute after a pull or lookup. It
// is also kept while a service's current or previous spec names it, so a rollback needs no
// registry.
//
// The thresholds have hysteresis, so a node doesn't remove one image for each that it pulls, or
// flap between full and not full. By default, removal begins at 85 % disk usage and continues down
// to 80 %. The node counts as full with less than 512 MiB free, until 1 GiB is free again.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/time.hpp"

namespace skep::images {

struct DiskLimits {
  int64_t remove_above_percent = 85;  // 100: only when the node is full
  int64_t remove_until_percent = 80;
  // Free bytes below which the disk is full; 0: never.
  int64_t full_below_bytes = int64_t{512} << 20;
};

enum class Pressure : uint8_t {
  none,
  filling,  // unused images are removed
  full,     // unused images are removed; if that doesn't help, the node takes no new tasks
};

struct DiskSpace {
  int64_t used_bytes = 0;
  int64_t free_bytes = 0;
};

Pressure pressure_of(const DiskLimits& limits, DiskSpace disk, Pressure before);

struct LocalImage {
  std::string id;                    // "sha256:..."
  std::vector<std::string> tags;     // in any spelling
  std::vector<std::string> digests;  // "httpd@sha256:..."
  bool kept = false;                 // loaded or named by hand
  bool has_container = false;
  // The time since the image was last pulled or looked up; absent: not since the daemon started.
  std::optional<model::Nanoseconds> idle;
  model::WallTime created_at;
};

// The images that may be removed to free disk space: pulled from a registry, not `kept`, without a
// container and not used lately. The caller must still skip images that a service needs. Sorted for
// removal: the longest idle first, then the oldest.
std::vector<LocalImage> removable(std::vector<LocalImage> all);

// Keys for matching images with specs. A spec uses `image` if keys_of(image) contains key_of(the
// spec's image reference). A reference with a digest matches by digest alone, whatever its name.
std::string key_of(std::string_view reference);
std::vector<std::string> keys_of(const LocalImage& image);

}  // namespace skep::images
