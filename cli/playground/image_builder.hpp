// Builds the walkthrough's images from Debian's busybox-static, without any container tool.
//
// An image is just bytes: a configuration, a manifest, and gzipped tar layers. The build is
// reproducible (no timestamps, sorted entries), so a second push uploads nothing. The web server is
// busybox's, not Apache; it only has the same paths and response.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "core/model/result.hpp"

namespace skep::cli::playground {

struct Blob {
  std::string digest;  // "sha256:..." of bytes
  std::string bytes;
};

struct Image {
  std::string repository;         // "library/httpd"
  std::vector<std::string> tags;  // at least one
  std::string manifest;           // JSON, Docker's schema 2
  std::string manifest_type;      // its media type
  std::vector<Blob> blobs;        // configuration and layers
};

// Builds busybox 1.28.3, httpd 2.4.34 and httpd 2.4.35 (latest) from the given busybox program.
Result<std::vector<Image>> build_images(const std::filesystem::path& busybox);

}  // namespace skep::cli::playground
