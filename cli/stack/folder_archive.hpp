// Packs a folder or a file of a Compose project into a tar with zstd, which serves both as an image's
// layer and as the input of a volume's restore.
//
// Symbolic links stay links, as in a bind mount. Sockets, pipes and devices are left out. Files keep
// their times, because web servers derive ETags from them. All calls block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/translate.hpp"
#include "lib/archive/upload_list.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::cli {

// What a deploy must know of an upload before it sends any.
struct FolderContents {
  // A hash of the files' names, permissions and contents, as 24 hex digits. It leaves out the keys, and
  // what differs between two checkouts: times, owners and the group's permissions.
  std::string version;
  // A plain tar of the files that hold keys or passwords (compose::is_confidential()), for a secret.
  // It is the same for every checkout, and empty if there are no such files.
  std::string keys;
  std::vector<std::string> key_names;  // of the files in `keys`, as in the archive
  bool has_files = false;              // other than folders, and placeholders such as .gitkeep
  archiver::UploadList files{};        // with the keys
};
// Reads the files. Those of the user `own_uid` become root's, since that number means nothing on a
// node; others keep their owners. Errors: invalid if a file can't be read; too_large.
Result<FolderContents> read_folder(const compose::Upload& upload, uint32_t own_uid);

struct FolderArchive {
  Descriptor file;            // temporary
  std::string version;        // as in FolderContents
  std::string diff_id;        // the digest of the uncompressed tar
  std::vector<off_t> ends{};  // of its pieces (cli/commands/earlier_image.hpp)
};

// Packs the files. `salt` changes the archive's digests, but no file. Errors: those of read_folder(); internal if the disk is full.
enum class WithKeys : uint8_t { no, yes };
Result<FolderArchive> pack_folder(const compose::Upload& upload, uint32_t own_uid, WithKeys keys,
                                  const std::string& salt);

}  // namespace skep::cli
