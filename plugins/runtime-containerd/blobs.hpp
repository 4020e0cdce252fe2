// Reads and writes the blobs of containerd's content store, piece by piece.
//
// All functions block, and throw Failure. They end within a second after `unwanted` returns true. A
// new blob lives only as long as the lease that it was written under, unless an image refers to it.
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

// nullopt if the store doesn't have the blob.
std::optional<int64_t> blob_size(Rpc& rpc, const std::string& digest);
// Reading the first piece throws SKEP_E_NOTFOUND if the store doesn't have the blob.
Pieces read_blob(Rpc& rpc, const std::string& digest, int64_t offset, Unwanted unwanted);
// Throws SKEP_E_INVALID unless `expected` is empty or the digest of the bytes.
Blob write_blob(Rpc& rpc, const std::string& lease, const Pieces& pieces,
                const std::string& expected, const Unwanted& unwanted);

}  // namespace skep::containerd
