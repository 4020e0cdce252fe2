// A *project folder* is a volume that stands in for a path of a Compose project, such as `./conf`.
//
// The client uploads the folder's files as a stored image, which the mount names. A node copies them
// into the volume, and later applies each new upload as an *edit*, file by file
// (lib/archive/edits.hpp).
//
// Nothing is guessed from a folder's path. Unless the file says that it is data, the folder is
// *observed*: its node reports whether the program has written to it. While it is *unwritten*, any
// node can make it again from the upload, so it ties no replica to a node. Pure; any thread.
//
// The rules: docs/reference/compose.md#folders
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <string>

#include "core/model/objects.hpp"

namespace skep::model {

// Set by skep: Marks a volume that `skep stack deploy` has made for a bind such as `./data`. The
// value is the folder's path.
inline constexpr const char* kStackFolderLabel = "skep.stack.folder";
// Set by skep: On a volume mount, names the stored image with the files that `skep stack deploy` has
// uploaded for a bind such as `./dags`. A node copies them into the volume.
inline constexpr const char* kStackFilesLabel = "skep.stack.files";
// Set by skep: On a volume mount with uploaded files, says that the volume counts as data only once
// its program has written to it.
inline constexpr const char* kStackObservedLabel = "skep.stack.observed";

// The image that the mount's label kStackFilesLabel names, or "". An anonymous volume with such an
// image is one container's copy of the files: it may be read-only, and is never kept.
inline std::string files_image_of(const Mount& mount) {
  return mount.volume ? label_value(mount.volume->labels, kStackFilesLabel) : "";
}

// Whether the mount is of a project folder that its node observes.
inline bool is_observed(const Mount& mount) {
  return mount.volume && !mount.source.empty() &&
         mount.volume->labels.contains(kStackObservedLabel);
}

// Whether the node of a task with this status has reported `volume` as unwritten.
inline bool is_unwritten(const TaskStatus& status, const std::string& volume) {
  return std::ranges::count(status.unwritten_folders, volume) > 0;
}

// Secrets with a target in this folder are read by the node, and aren't mounted.
inline constexpr std::string_view kUploadSecretsFolder = "/run/secrets/.skep/";

// Stored images aren't encrypted, so an upload's private keys and `.env` files travel in a second
// archive, as a secret. Returns the target of that secret, for the mount at `mount_target`.
inline std::string upload_secret_target(const std::string& mount_target) {
  return std::string(kUploadSecretsFolder) +
         mount_target.substr(mount_target.starts_with('/') ? 1 : 0) + "/.keys.tar";
}

// Names an upload in the volume that has got it. `image` may have a digest, which doesn't count.
// `secret_sha256` is the hash of the second archive in hex, or empty if there is none.
inline std::string upload_id(const std::string& image, const std::string& secret_sha256) {
  return image.substr(0, image.find('@')) + "+" + secret_sha256;
}

}  // namespace skep::model
