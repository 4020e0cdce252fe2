// Carries out a stream's commands in a new subvolume.
//
// `btrfs receive` can't do this job. It fills holes, which the kernel sends as zeros, and sets no attributes.
// Here a write of nothing but zeros makes a hole.
//
// The stream may be hostile, and this runs as root. So the kernel resolves each path's folder below the
// subvolume, through no symbolic link, and the call then gets that folder and one name, which it doesn't
// follow. Only regular files and folders are opened, and the base only for reading. Nothing else may
// change the subvolume meanwhile.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "commands.hpp"
#include "streams.hpp"

namespace skep::volume_btrfs {

class Receiver {
 public:
  // The first command makes the subvolume `target`, and must be that of a snapshot called `name`.
  Receiver(Transfer transfer, fs::path target, std::string name);

  // Blocks. Throws SKEP_E_INVALID if the stream is at fault, and std::system_error if the disk is.
  void apply(const Command& command);
  bool has_ended() const { return has_ended_; }

 private:
  void begin(const Command& command);
  void change_content(const Command& command, const std::string& path);
  void change_entry(const Command& command, const std::string& path) const;
  void write(off_t offset, std::string_view bytes) const;
  void clone(const Command& command) const;

  Transfer transfer_;
  fs::path target_;
  std::string name_;
  Descriptor top_, base_;
  std::string uuid_, base_uuid_;  // as the sender knows them
  Descriptor file_;               // that the last command has written
  std::string file_path_;
  bool has_ended_ = false;
};

}  // namespace skep::volume_btrfs
