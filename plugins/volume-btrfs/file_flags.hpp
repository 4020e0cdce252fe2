// Carries the attributes of `chattr` in a stream, because `btrfs send` leaves them out.
//
// They are A, C, d, D and S. Compression travels as an extended attribute. `a` and `i` stay behind: they
// would make the copy refuse the next stream. btrfs changes C only while a file is empty, so the
// attributes come before the data, and a file that already has data in the copy keeps its C or its lack of it.
//
// The functions block, and throw std::system_error.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "commands.hpp"
#include "subvolumes.hpp"

namespace skep::volume_btrfs {

// Adds `fileattr` commands to the stream of a snapshot.
class FlagSender {
 public:
  using Emit = std::function<void(std::string_view)>;

  // `base` is empty if the stream has all files. `emit` also gets empty strings during a long search.
  FlagSender(const fs::path& snapshot, const fs::path& base, Emit emit);
  // Emits the commands that belong right after `command`.
  void follow(const Command& command) const;

 private:
  void emit_changes() const;

  Descriptor snapshot_, base_;
  uint64_t base_transaction_ = 0;
  uint64_t top_flags_ = 0;
  Emit emit_;
};

// Gives an open file or folder the `flags` of a `fileattr` command.
void set_flags(const Descriptor& file, uint64_t flags, const fs::path& name);

}  // namespace skep::volume_btrfs
