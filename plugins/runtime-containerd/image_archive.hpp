// Reads and writes the tar archives of `docker load` and `docker save`, with libarchive.
//
// An archive comes as a stream, and its table of contents often comes last. So every file is stored
// as a blob first, and only then do we learn which of them form images. No path from an archive is
// ever used on the disk. Docker before 25 writes no OCI manifests, so they are generated here.
//
// This file depends on neither containerd nor the plugin host. All calls block, and throw Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <span>
#include <string>
#include <vector>

#include "runtime-containerd/blobs.hpp"

namespace skep::containerd {

// The blob store that receives an archive's files on load, and supplies them on save.
struct ArchiveStore {
  // `write` stores a stream as a blob, and checks its digest against `expected` unless that is
  // empty. `read` returns a stored blob as a stream.
  std::function<Blob(const Pieces& pieces, const std::string& expected)> write;
  std::function<Pieces(const std::string& digest)> read;
};

struct ArchivedImage {
  std::string name;  // fully qualified, with a tag; empty: none
  Blob manifest;
  std::vector<Blob> blobs{};  // its config, then its layers; only for writing
};

// Which manifests of an index are wanted: this machine's, or those for Linux on any architecture.
enum class Platforms : uint8_t { own, all };

// Stores all of `input` and returns its images, with an entry for each platform. Manifests aren't
// validated. Throws SKEP_E_INVALID for an archive that is truncated, hostile or without images.
std::vector<ArchivedImage> read_archive(const Pieces& input, const ArchiveStore& store,
                                        Platforms platforms);

// Writes an OCI layout that also has Docker's manifest.json.
void write_archive(std::span<const ArchivedImage> images, const ArchiveStore& store,
                   const std::function<void(std::string_view)>& output);

}  // namespace skep::containerd
