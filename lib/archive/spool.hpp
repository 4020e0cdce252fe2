// Keeps a volume's files as they were at one moment, so that its programs need to pause only for a
// local copy of what has changed, and not for an upload.
//
// The first pass copies all contents while the programs run. The second, during the pause, lists the
// whole tree, and copies a file again unless it is sure that it hasn't changed. Contents are found by
// their inode, and the second pass alone says which names exist. So removals and renames need no
// rule of their own.
//
// The spool is two files without names: contents, and the list of entries. They go with this
// process, however it ends. If the disk's free space falls below a reserve, the spool drops itself.
//
// All calls block. One thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <cstdio>
#include <memory>
#include <set>
#include <thread>

#include "lib/archive/copy.hpp"

namespace skep::archiver {

class Spool {
 public:
  // Called with the size of each piece that was copied. An error ends the copy.
  using Tick = std::function<Status(uint64_t bytes)>;

  // Creates the files in `folder`. Call it before enter_sandbox(). On failure the spool is dropped.
  explicit Spool(const std::string& folder);

  // Whether the spool has been given up for lack of room. Later passes then do nothing.
  bool is_dropped() const { return dropped_; }
  // Prepares the first pass over `volume`, whose files take `bytes`. Drops the spool if they can't fit.
  Status begin(const Descriptor& volume, uint64_t bytes);
  // Prepares the second pass. A write through mmap may change no time, so the files with the inode
  // numbers `mapped` are copied again. Without that list, all files are.
  void begin_second_pass(std::optional<std::set<ino_t>> mapped);
  // Takes one entry of the present pass, which must come from read_tree() with Detail::exact.
  Status add(const Entry& entry, const Tick& tick);
  // Passes the entries of the second pass to `sink`. May be repeated. Errors: exhausted if the
  // spool is dropped.
  Status replay(const Sink& sink);

 private:
  using Extents = std::vector<std::pair<off_t, off_t>>;
  // A file's content in the spool: its extents one after another, from `at` on.
  struct Slot {
    off_t at = 0;
    off_t capacity = 0;
    off_t size = 0;  // of the file
    timespec ctime{};
    Extents extents{};  // empty: the file isn't sparse
  };

  // Whether `bytes` more would leave `reserve_share` of the reserve free.
  bool has_room(uint64_t bytes, double reserve_share) const;
  void drop();
  bool has_true_times(const Entry& entry);
  bool is_unchanged(const Entry& entry, const Slot& slot);
  Status copy(const Entry& entry, Slot& slot, const Tick& tick);
  Status copy_piece(const Entry& entry, off_t from, off_t to, size_t size);
  Status read_slot(const Entry& entry, off_t at, const PieceSink& take);

  Descriptor contents_;
  std::unique_ptr<FILE, int (*)(FILE*)> entries_{nullptr, &std::fclose};
  std::map<std::pair<dev_t, ino_t>, Slot> slots_;
  std::map<dev_t, bool> true_times_;
  std::optional<std::set<ino_t>> mapped_;
  std::string buffer_ = std::string(kPieceBytes, '\0');
  off_t end_ = 0;
  uint64_t unchecked_bytes_ = 0;  // copied since the room was last checked
  uint64_t count_ = 0;            // of entries
  time_t began_at_ = 0;
  bool is_second_pass_ = false;
  std::atomic<bool> dropped_ = false;
  std::jthread watcher_;  // drops the spool if tasks fill the disk while it waits for an upload
};

}  // namespace skep::archiver
