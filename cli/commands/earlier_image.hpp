// What the managers have of an image's last version, so that a push prepares and sends only what has changed.
//
// An image's layer is known by the digest of its uncompressed tar. A folder's layer is a series of zstd frames, called
// *pieces*, which its config lists. Another version of the folder has mostly the same ones.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>

#include "cli/client/daemon.hpp"

namespace skep::cli {

struct StoredLayer {
  std::string digest, media_type;
  uint64_t bytes = 0;
};

struct Piece {
  std::string hash;
  int64_t bytes = 0;
};
// The pieces of `file`, which end at the offsets `ends`.
Result<std::vector<Piece>> pieces_of(int file, const std::vector<off_t>& ends);
// Lists them in an image's config.
void add_pieces(const std::vector<Piece>& pieces, Json& config);

struct EarlierImage {
  std::string stack, digest;
  std::map<std::string, StoredLayer> layers{};  // by the digests of their tars
  std::vector<Piece> pieces{};                  // of its only layer
  std::vector<std::string> manifests{};         // the texts of those in OCI's format

  // `listed` is the image in the API's list of stored ones. The result has no layers if it can't be read, as when this
  // manager has no copy of it. All is then sent.
  static EarlierImage read(const Daemon& daemon, const std::string& stack, const Json& listed);

  // Uploads the blob `blob`, which is in `file` and has `new_pieces`, but without those that this image has. Errors:
  // not_found if that isn't worth it; those of the daemon.
  Status send_difference(const Daemon& daemon, const std::string& blob, int file,
                         const std::vector<Piece>& new_pieces) const;
};

}  // namespace skep::cli
