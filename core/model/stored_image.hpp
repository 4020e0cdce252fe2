// The images that the managers store, as the cluster's row lists them. Their blobs are files.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/time.hpp"

namespace skep::model {

// The manifest of a stored image for one platform. The system is always Linux.
struct PlatformManifest {
  std::string architecture;  // OCI's name: "amd64"
  std::string digest;        // "sha256:..."
  std::string media_type{};
  int64_t size = 0;  // bytes of the manifest itself
  bool operator==(const PlatformManifest&) const = default;
};

// An image that the managers store for the nodes (core/requests/image_requests.hpp).
struct StoredImage {
  std::string name;  // in full, with a tag
  // The next three fields describe the image's manifest or, if the image has several manifests,
  // their index.
  std::string digest{};  // "sha256:..."
  std::string media_type{};
  int64_t manifest_size = 0;                  // bytes
  int64_t size = 0;                           // bytes of all its blobs
  std::vector<PlatformManifest> platforms{};  // one for each architecture, sorted by that
  WallTime pushed_at{};
  bool replaced = false;  // the name has moved to a newer build
  std::string extends{};  // the digest of the build to which its push added platforms, if any
  // The stack for which somebody other than an administrator has uploaded it. Its name then means
  // this image only in that stack.
  std::string owner{};
  // The stack whose deploy has built it. Another stack's build of the same name doesn't replace it.
  std::string built_for{};
  bool operator==(const StoredImage&) const = default;
};

}  // namespace skep::model
