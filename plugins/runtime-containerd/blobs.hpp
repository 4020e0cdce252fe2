// Streams blobs (image layers, configs and manifests) from and to containerd's content store.
//
// All functions block, and throw Failure. They end within a second after the cancellation callback
// `unwanted` returns true. Unless an image refers to it, a new blob lives only as long as the
// containerd lease that it was written under.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "runtime-containerd/rpc.hpp"
#include "skep/cpp/driver.hpp"

namespace skep::containerd {

struct Blob {
  std::string digest;  // "sha256:.."
  int64_t size = 0;    // bytes
  std::string media_type{};

  sdk::json document() const;    // BLOB of skep/runtime.h
  sdk::json descriptor() const;  // as in a manifest
};

// Each call returns the next bytes of a stream, or an empty string at its end.
using Pieces = std::function<std::string()>;

// The blob's size in bytes, or nullopt if containerd's content store doesn't have it.
std::optional<int64_t> blob_size(Rpc& rpc, const std::string& digest);
// Streams a blob from `offset` on. The first read throws SKEP_E_NOTFOUND if the blob is missing.
Pieces read_blob(Rpc& rpc, const std::string& digest, int64_t offset, Unwanted unwanted);
// Stores a stream as a blob. Throws SKEP_E_INVALID unless `expected` is empty or equals its digest.
Blob write_blob(Rpc& rpc, const std::string& lease, const Pieces& pieces,
                const std::string& expected, const Unwanted& unwanted);

}  // namespace skep::containerd
