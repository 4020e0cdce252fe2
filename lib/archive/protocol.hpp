// The protocol between skepd and skep-archive, the program that copies a volume's files. It runs on
// a stream socket that is the program's standard input. Each message is a Head and its payload.
//
//   skep-archive ACTION FOLDER ID     FOLDER is the volume, and ID identifies the copy operation
//
//   measure   counts files and bytes, and sends them as `progress`
//   pack      sends an archive of the volume as `data`, along with `progress` and `warning`
//   unpack    extracts `data` messages until an empty one, sends `staged`, and waits for `commit`
//   verify    like unpack, but before `staged` it compares the disk with the archive's digest
//   tidy      cleans up after any interrupted unpack with this ID, and sends `room` (free space)
//   recover   cleans up after every interrupted unpack. Requires: no other node is unpacking
//   chown     if root owns the volume's folder, gives all of root's files to ID, which is UID:GID
//
// pack-plain and unpack-plain use a tar without zstd, and so without a checksum.
// Every action ends by sending `done` or `failed`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>

#include "core/base/result.hpp"

namespace skep::archiver {

inline constexpr uint32_t kPayloadBytesMax = 512 << 10;

enum class Kind : uint8_t { data, progress, warning, room, staged, commit, done, failed };

struct Head {
  Kind kind = Kind::data;
  ErrorKind error = ErrorKind::internal;  // with `failed`, whose payload is the message
  bool has_data = false;                  // with `room`: the volume isn't empty
  uint32_t size = 0;                      // of the payload
  // Disk space and inodes. In a Kind::progress message: how much the files read so far use. In a
  // Kind::room message: how much is free.
  uint64_t bytes = 0;
  uint64_t files = 0;
};

}  // namespace skep::archiver
