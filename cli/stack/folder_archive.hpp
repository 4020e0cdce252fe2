// Packs a folder or a file of a Compose project into a tar with zstd, which serves both as an image's
// layer and as the input of a volume's restore.
//
// Symbolic links stay links, as in a bind mount. Sockets, pipes and devices are left out. Files keep
// their times, because web servers derive ETags from them. All calls block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/translate.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::cli {

// A hash of the files' names, permissions and contents, as 24 hex digits. It leaves out what differs
// between two checkouts: times, owners and the group's permissions. Errors: invalid if a file can't
// be read; too_large.
Result<std::string> folder_version(const compose::Upload& upload);

struct FolderArchive {
  Descriptor file;      // temporary
  std::string version;  // as from folder_version()
  std::string diff_id;  // the digest of the uncompressed tar
};

// Packs the files. Those of the user `own_uid` become root's, since that number means nothing on a
// node; others keep their owners. Errors: those of folder_version(); internal if the disk is full.
Result<FolderArchive> pack_folder(const compose::Upload& upload, uint32_t own_uid);

}  // namespace skep::cli
