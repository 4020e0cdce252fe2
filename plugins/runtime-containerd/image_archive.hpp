// The archives of `docker load` and `docker save`. libarchive reads and writes the tar format.
//
// An archive comes as a stream, and its table of contents often comes last. So every file is stored
// as a blob first, and only then do we learn which of them are images. No path of an archive is
// ever used on the disk. Docker before 25 writes no manifests, so those are made up here.
//
// This file knows neither containerd nor the host. Everything blocks, and throws Failure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <span>
#include <string>
#include <vector>

#include "runtime-containerd/blobs.hpp"

namespace skep::containerd {

// Where the files of an archive go, and come from.
struct ArchiveStore {
  // As write_blob() and read_blob().
  std::function<Blob(const Pieces& pieces, const std::string& expected)> write;
  std::function<Pieces(const std::string& digest)> read;
};

struct ArchivedImage {
  std::string name;  // fully qualified, with a tag; empty: none
  Blob manifest;
  std::vector<Blob> blobs{};  // its config, then its layers; only for writing
};

// Reads `input` to its end. From an index it takes the manifest for this machine. Manifests aren't
// validated. Throws SKEP_E_INVALID for an archive that is truncated, hostile or without images.
std::vector<ArchivedImage> read_archive(const Pieces& input, const ArchiveStore& store);

// Writes an OCI layout that also has Docker's manifest.json.
void write_archive(std::span<const ArchivedImage> images, const ArchiveStore& store,
                   const std::function<void(std::string_view)>& output);

}  // namespace skep::containerd
