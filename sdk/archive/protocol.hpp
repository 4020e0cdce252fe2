// What skepd and skep-archive say to each other, on a stream socket that is the program's standard
// input. Each message is a Head and its payload.
//
//   skep-archive ACTION FOLDER ID     FOLDER is the volume, and ID names the copy
//
//   measure   sends `progress`
//   pack      sends `data`, `progress` and `warning`
//   unpack    receives `data` up to an empty one, sends `staged`, and waits for `commit`
//   verify    the same, but before `staged` it compares the disk with the archive's digest
//   tidy      cleans up after any interrupted unpack with this ID, and sends `room`
//   recover   cleans up after every interrupted unpack. Requires: no other node is unpacking
//
// Each ends with `done` or `failed`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>

#include "core/base/result.hpp"

namespace skep::archiver {

inline constexpr uint32_t kPayloadBytesMax = 128 << 10;

enum class Kind : uint8_t { data, progress, warning, room, staged, commit, done, failed };

struct Head {
  Kind kind = Kind::data;
  ErrorKind error = ErrorKind::internal;  // with `failed`, whose payload is the message
  bool has_data = false;                  // with `room`: the volume isn't empty
  uint32_t size = 0;                      // of the payload
  // With `progress`: disk space and inodes of the files so far. With `room`: those that are free.
  uint64_t bytes = 0;
  uint64_t files = 0;
};

}  // namespace skep::archiver
