// The btrfs file system that holds the volumes, at ROOT/volumes.
//
// If ROOT is on btrfs, that is a plain folder. Otherwise the pool is the file ROOT/pool.img, mounted
// through a loop device. It is made for the first volume, grows ahead of the writes, and goes with the
// last volume. The mount outlives the driver.
//
// The file is preallocated: if a sparse one met a full disk, btrfs would turn read-only.
//
// All methods block, may run on any thread, and throw sdk::Failure or std::system_error.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <mutex>

#include "subvolumes.hpp"

namespace skep::volume_btrfs {

// How much more the volumes can write. As it gets less, copies give way to the volumes in use.
enum class Room : uint8_t {
  plenty,
  low,       // no snapshot is received
  critical,  // the snapshots of volumes in use are deleted
};

class Pool {
 public:
  // Requires: `root` exists, and has no symbolic link in its path.
  explicit Pool(const fs::path& root) : folder_(root / "volumes"), file_(root / "pool.img") {}

  const fs::path& folder() const { return folder_; }
  // Mounts the pool unless it is mounted. Returns false if this node has no pool.
  bool open();
  // Like open(), but makes a missing pool. An error says what this node lacks.
  void create();
  // Deletes the pool's file, if nothing is in it. Requires: no volume is being created.
  void delete_if_empty();

  struct Space {
    Room room = Room::plenty;
    int64_t available_bytes = 0;  // until the room is low, with all that the file may grow
  };
  // Grows the file if it is time to, and says what is left. Call it several times a second. A pool
  // that isn't mounted has plenty of room.
  Space make_room();

 private:
  bool open_locked();
  void grow(int64_t bytes);

  const fs::path folder_, file_;
  std::mutex mutex_;  // held while the file or its mount changes
};

}  // namespace skep::volume_btrfs
