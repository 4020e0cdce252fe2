// The protocol between skepd and skep-archive, the program that copies a volume's files. It runs on
// a stream socket that is the program's standard input. Each message is a Head and its payload.
//
//   skep-archive ACTION FOLDER ID [PART]
//
// FOLDER is the volume, and ID identifies the copy operation. PART is given for a bind, whose FOLDER
// must have no symbolic link in its path: it is "." for the whole folder, or the name of one file.
//
//   measure   counts files and bytes, and sends them as `progress`
//   pack      sends an archive of the volume as `data`, along with `progress` and `warning`
//   unpack    extracts `data` messages until an empty one, sends `staged`, and waits for `commit`.
//             If that has a payload, the files are marked as the upload of that id (uploads.hpp)
//   edit      like unpack, but applies the files as an edit (edits.hpp). ID is an EditOrder. The payload
//             of `commit` is empty, or a tar with more files. Conflicts are the error `conflict`, whose
//             message names some; all other files have then arrived
//   compare   reads a list_text() from `data` messages until an empty one. Sends `room`, with the
//             conflicts that `edit` would meet, each ended by a zero byte. ID is an EditOrder.
//             If that has no id, the only conflict is its part, provided that this has data
//   upload    sends `room` about the part of the EditOrder ID. Its payload is the id of that part's
//             upload. Without one, it has `has_data` if the part has other data
//   look      sends `room`: whether the folder is written, and its stamp as `bytes`. ID is the stamp of
//             a look that found it unwritten, or empty
//   stamp     sends `progress`, and then `room` with the stamp_of() the files (disk.hpp) as `bytes`
//   verify    like unpack, but before `staged` it compares the disk with the archive's digest
//   tidy      cleans up after any interrupted unpack with this ID, and sends `room` (free space)
//   recover   cleans up after every interrupted unpack. Requires: no other node is unpacking
//   chown     if root owns a part of the volume, gives all of root's files there to a user. ID is
//             UID:GID, followed by the part's path
//   locate    sends `room`, with the type of FOLDER and, as the payload, its path without links.
//             It has `has_data` if something is mounted below FOLDER
//   create    makes FOLDER and its parents
//   mapped    sends `room`, whose payload lists the inodes that a process has mapped writable
//   check     reads a tar from the socket, without messages, and fails if a restore would refuse it
//   capture   keeps the files of one moment in a spool (spool.hpp) in the folder ID, unless that is
//             empty. It makes the first pass, and sends `room`. After a `commit` with the answer of
//             `mapped` it makes the second, and sends `room` again. Then it answers each `data` with
//             a tar, and `staged`. Without a spool, that tar has the files as they are then. If the
//             `data` has `has_data`, the tar is compressed as by `pack`, but has no digest
//
// Otherwise capture, like check and unpack-plain, uses a tar without zstd, and so without a checksum.
// Every action ends by sending `done` or `failed`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <cstdint>

#include "core/base/result.hpp"

namespace skep::archiver {

inline constexpr uint32_t kPayloadBytesMax = 512 << 10;

enum class Kind : uint8_t { data, progress, warning, room, staged, commit, done, failed };

enum class PathType : uint8_t { missing, folder, file, other };

struct Head {
  Kind kind = Kind::data;
  ErrorKind error = ErrorKind::internal;  // with `failed`, whose payload is the message
  // With `room`: the volume isn't empty. From `capture`: the spool has all files. From `mapped`, and
  // with `commit`: there are more inodes than the payload holds.
  bool has_data = false;
  PathType type = PathType::missing;  // from `locate`
  uint32_t size = 0;                  // of the payload
  // Disk space and inodes. In a Kind::progress message: how much the files read so far use. In a
  // Kind::room message: how much is free.
  uint64_t bytes = 0;
  uint64_t files = 0;
};

// How many bytes a spool leaves free on a disk of this size, for the tasks that write to it.
inline uint64_t spool_reserve(uint64_t disk_bytes) {
  return std::clamp<uint64_t>(disk_bytes / 10, uint64_t{16} << 20, uint64_t{10} << 30);
}

}  // namespace skep::archiver
