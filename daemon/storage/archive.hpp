// The archive that `snapshot save` writes: a cluster's state in a single file for the operator to
// keep.
//
// It holds the entire cluster state, including the root key, so it is encrypted with a key
// derived from a passphrase (scrypt). Layout, with little-endian numbers:
//   "skep snapshot 1\n"
//   u32 size, the header as lines of "name value", u32 CRC-32 of all preceding bytes
//   u32 size, an encrypted empty record, to distinguish a wrong passphrase from corruption
//   u32 size, an encrypted chunk of at most 256 KiB (repeated; the first is the manifest)
//   "skep end"
// A chunk's associated data is (number, last flag, header), so a missing, corrupt, foreign or
// reordered chunk fails to decrypt. Without a passphrase the key is 32 zero bytes: corruption
// is still detected, but anyone can read the file.
//
// Works on in-memory bytes and a sink; the caller handles files. Callable from any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/base/time.hpp"
#include "core/raft/types.hpp"
#include "daemon/storage/seal.hpp"

namespace skep::storage {

inline constexpr std::string_view kArchiveEnd = "skep end";

struct ArchiveManifest {
  model::ClusterId cluster;
  raft::Generation generation;
  raft::Index index;  // the last entry that the state covers
  raft::Term term;    // the group's when saved; may be later than that entry's
  model::WallTime saved_at;
  bool operator==(const ArchiveManifest&) const = default;
};

// Writes one archive. A sink error aborts it.
class ArchiveWriter {
 public:
  using Sink = std::function<Status(std::string_view)>;

  // Whether a user chose the passphrase. A random one can't be guessed, so it gets a cheap scrypt.
  enum class Passphrase : uint8_t { chosen, random };

  // Derives the key (a few tenths of a second, 64 MiB) and writes the header and manifest. Without
  // a passphrase the key is all zeros, so anyone can read the archive.
  static Result<ArchiveWriter> begin(const ArchiveManifest& manifest,
                                     const std::optional<std::string>& passphrase, Sink sink,
                                     Passphrase kind = Passphrase::chosen);
  // Appends state bytes, in pieces of any size.
  Status append(std::string_view bytes);
  Status finish();

 private:
  ArchiveWriter(Seal seal, std::string head, Sink sink)
      : seal_(std::move(seal)), head_(std::move(head)), sink_(std::move(sink)) {}
  Status write_sealed(std::string_view about, std::string_view plain);
  Status write_chunk(std::string_view plain, bool last);

  Seal seal_;
  std::string head_;
  Sink sink_;
  std::string buffered_;  // at most one chunk, held until we know if it is the last
  uint64_t chunks_ = 0;
};

struct Archive {
  ArchiveManifest manifest;
  std::string state;
};

// Reads and verifies the whole archive. Errors, each one sentence: invalid (not an archive,
// corrupt, truncated, missing passphrase), denied (wrong passphrase), unimplemented (newer format).
Result<Archive> read_archive(std::string_view file, const std::optional<std::string>& passphrase);

}  // namespace skep::storage
