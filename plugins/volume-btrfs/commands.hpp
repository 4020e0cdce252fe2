// The commands of a `btrfs send` stream of version 1, as the kernel's fs/btrfs/send.h defines them.
//
// A stream is a header, and then commands. A command is its length, its verb, a checksum, and fields that
// each have a type and a length. Numbers are little-endian. One verb is borrowed from version 2: `fileattr`.
// The kernel never sends it, and `btrfs receive` skips it.
//
// The bytes may be hostile. Whatever doesn't fit the format throws an sdk::Failure with SKEP_E_INVALID.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <ctime>
#include <functional>
#include <string>
#include <string_view>

namespace skep::volume_btrfs {

inline constexpr std::string_view kStreamHeader("btrfs-stream\0\1\0\0\0", 17);

enum class Verb : uint16_t {
  subvol = 1,
  snapshot,
  mkfile,
  mkdir,
  mknod,
  mkfifo,
  mksock,
  symlink,
  rename,
  link,
  unlink,
  rmdir,
  set_xattr,
  remove_xattr,
  write,
  clone,
  truncate,
  chmod,
  chown,
  utimes,
  end,
  fileattr = 24,
};

enum class Field : uint16_t {
  uuid = 1,
  ino = 3,
  size,
  mode,
  uid,
  gid,
  rdev,
  mtime = 10,
  atime,
  xattr_name = 13,
  xattr_data,
  path,
  path_to,
  path_link,
  file_offset,
  data,
  clone_uuid,
  clone_path = 22,
  clone_offset,
  clone_len,
  fileattr = 26,
};

[[noreturn]] void refuse_stream(const std::string& why);

// A view of one whole command.
struct Command {
  Verb verb() const;
  void verify_checksum() const;
  std::string_view field(Field type) const;
  std::string text(Field type) const;  // has no zero byte
  uint64_t number(Field type) const;
  timespec time(Field type) const;

  std::string_view bytes;
};

// The command that gives the file at `path` these flags, which are btrfs's own (file_flags.hpp).
std::string fileattr_command(std::string_view path, uint64_t flags);

// Cuts a stream into commands, however its bytes arrive.
class CommandSplitter {
 public:
  // A command is valid while `take` runs.
  void feed(std::string_view bytes, const std::function<void(const Command&)>& take);

 private:
  std::string unread_;
  bool has_header_ = false;
};

}  // namespace skep::volume_btrfs
