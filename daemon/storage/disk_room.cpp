// Checks the disk's free space, and manages the ballast, a file that reserves space for when the
// disk fills. It is created under a temporary name, so a partly allocated one never counts.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/storage/disk_room.hpp"

#include <fmt/core.h>

namespace skep::storage {

Ballast::Ballast(FileSystem& files, std::string folder, SpaceLimits limits)
    : files_(files),
      folder_(std::move(folder)),
      path_(folder_ + "/raft.ballast"),
      limits_(limits),
      there_(files.open(path_).has_value()) {}

void Ballast::check() {
  const Result<uint64_t> free = files_.free_bytes(folder_);
  if (!free) return;
  room_.free_bytes = *free;
  if (room_.free_bytes < limits_.low_bytes) {
    room_.read_only = Error{
        ErrorKind::exhausted,
        fmt::format("read-only: the disk of this manager is nearly full (it needs {} MiB free)",
                    (limits_.low_bytes * 5 / 4) >> 20)};
  } else if (enough(limits_.low_bytes)) {
    room_.read_only.reset();
  }
  if (!there_ && limits_.ballast_bytes != 0 && enough(limits_.low_bytes + limits_.ballast_bytes)) {
    keep();
  }
}

void Ballast::keep() {
  // The ballast file only reserves disk space, so errors are ignored here. The next check()
  // retries.
  const std::string temporary = path_ + ".tmp";
  const Status made = files_.allocate(temporary, limits_.ballast_bytes);
  there_ = made && files_.rename(temporary, path_);
  if (there_) return;
  const Status removed = files_.remove(temporary);
  static_cast<void>(removed);
}

bool Ballast::give_up() {
  if (!there_) return false;
  there_ = false;
  return files_.remove(path_).has_value();
}

}  // namespace skep::storage
