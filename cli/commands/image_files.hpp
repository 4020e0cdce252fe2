// Holds built images in temporary files, and sends the managers the layers that they lack.
//
// An image comes as an archive in the format of `docker save`. Only its config and its layers are
// kept. The layers are compressed, and the manifest is written here. So the image's digest doesn't depend on what a builder
// adds anew in each build, such as an attestation, and an unchanged build restarts no task.
//
// The files are in TMPDIR or /var/tmp. They have no names, so a killed program leaves none behind.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "cli/client/daemon.hpp"
#include "cli/commands/earlier_image.hpp"
#include "cli/output/new_file.hpp"
#include "sdk/os/descriptor.hpp"

struct archive;

namespace skep::cli {

// Compresses bytes into a file with zstd. The same bytes always give the same file.
class ZstdWriter {
 public:
  // `file` must stay open until close(). Errors of all calls: internal, as when the disk is full.
  Status open(int file);
  Status write(std::string_view bytes);
  Status close();

 private:
  Status check(long result) const;

  std::shared_ptr<archive> archive_;
};

// The API's list of the blobs that a manager stores. A blob is a layer, a config or a manifest.
inline constexpr char kStoredBlobsPath[] = "/skep/v1/blobs";

// An image for one platform.
struct PlatformImage {
  std::string architecture;        // from its config: "amd64"
  std::string manifest;            // its digest
  std::vector<std::string> blobs;  // the digests of its config, its layers and its manifest
};

struct PushedImage {
  std::string digest;
  std::string line;  // says how many bytes were sent
  std::string warning;
};

class ImageFiles {
 public:
  // The layers of `earlier` won't be compressed or sent again. If the managers lose one meanwhile, push() fails with not_found.
  void rely_on(const EarlierImage& earlier);
  // Says that the managers have just got this blob by other means.
  void skip(const std::string& digest) { sent_.insert(digest); }
  // Takes `file` as a blob, and returns its digest.
  Result<std::string> keep(Descriptor file);
  // Reads an archive with one image from the descriptor `input`, up to its end. Errors: invalid;
  // internal if the disk is full.
  Result<PlatformImage> read_archive(int input);
  // How many images the archives had, counting each platform. read_archive() returns only one.
  size_t count_images() const;
  // Stores the pieces that `next` returns, up to an empty one. Returns their digest.
  Result<std::string> add_blob(const std::function<Result<std::string>()>& next);
  // Stores a JSON document as a blob, and returns its digest.
  Result<std::string> add_document(const Json& document);
  // Writes the manifest for a config and its layers, which are digests of blobs added before.
  Result<PlatformImage> add_image(const std::string& config,
                                  const std::vector<std::string>& layers);

  // Stores `platforms` on the managers as the image `name` for `stack`. A build belongs to that stack.
  // Errors: those of the daemon.
  enum class Origin : uint8_t { files, build };
  Result<PushedImage> push(const Daemon& daemon, const std::string& stack, const std::string& name,
                           const std::vector<PlatformImage>& platforms,
                           Origin origin = Origin::files) const;

 private:
  struct Blob {
    Descriptor file;  // none for a known layer
    uint64_t bytes = 0;
    std::string type{};  // the media type of a known layer
  };

  // Like add_blob(), but compresses the pieces if they are a plain tar, as a layer of `docker save` is.
  Result<std::string> add_compressed(const std::function<Result<std::string>()>& next);
  // Like add_compressed(), for the archive's file `name`, but first looks whether it is a known layer.
  Result<std::string> add_file(const std::string& name,
                               const std::function<Result<std::string>()>& next);
  // Stores the archive's files, and returns their digests by path.
  Result<std::map<std::string, std::string>> add_files(int input);
  // The first `bytes` of a blob, or all of it if it is shorter.
  Result<std::string> start_of(const std::string& digest, size_t bytes) const;

  std::map<std::string, Blob> blobs_;         // by digest
  std::map<std::string, StoredLayer> known_;  // as in EarlierImage::layers
  std::vector<std::string> manifests_;        // as in EarlierImage
  std::set<std::string> sent_;
};

}  // namespace skep::cli
