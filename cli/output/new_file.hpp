// An output file that appears at its path only once it is complete and synced. Its mode is 0600.
//
// Until then it has no name (O_TMPFILE), so even a killed program leaves nothing behind. Where that
// isn't supported, as on NFS and macOS, it is named PATH.new. Calls block; errors include the path.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::cli {

class NewFile {
 public:
  // Opens a file that keep() will put at `path`. Errors: invalid if a non-regular file is there.
  static Result<NewFile> create(const std::string& path);
  NewFile(NewFile&&) noexcept = default;
  // Deletes the file, unless keep() has succeeded.
  ~NewFile();

  Status write(std::string_view bytes);
  // Syncs the file and gives it its name, replacing any file at that path.
  Status keep();

 private:
  explicit NewFile(const std::string& path);

  std::string path_;
  std::string folder_;
  std::string temporary_;
  Descriptor file_;
  bool has_name_ = false;
  size_t unflushed_ = 0;  // bytes
};

// Writes all of `bytes` to the descriptor `file`. `name` identifies the file in error messages.
Status write_fully(int file, std::string_view bytes, const std::string& name);

// Creates a file without a name, in TMPDIR or else /var/tmp: /tmp is often in memory.
Result<Descriptor> unnamed_file();

}  // namespace skep::cli
