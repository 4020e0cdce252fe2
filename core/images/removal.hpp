// Which images a node removes when its disk fills, and when it is too full for new tasks.
//
// Only an image that a pull can bring back is removed: it has a registry's digest, and nobody
// loaded or named it by hand. It stays while a container has it, for a minute after anyone asked
// for it, and while a service's present or previous spec names it, so that a rollback needs no
// registry.
//
// Each state is left at a lower mark than it is entered. So a node doesn't remove one image for
// each that it pulls, and doesn't flap between full and not full. With the default limits, removal
// begins at 85 % and goes on to 80 %. The node is full below 512 MiB, until 1 GiB is free again.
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
  full,     // the same; if that doesn't help, the node takes no new tasks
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

// The images that may go unless a service wants them, in the order of removal: the longest idle
// first, and then the oldest.
std::vector<LocalImage> removable(std::vector<LocalImage> all);

// A service wants an image if the key of its spec's reference is one of the image's keys. A digest
// counts under any name, and a tag beside it doesn't count.
std::string key_of(std::string_view reference);
std::vector<std::string> keys_of(const LocalImage& image);

}  // namespace skep::images
