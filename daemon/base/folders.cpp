// Creates a folder and its parents. A new folder never has wider permissions than requested, not
// even for a moment.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/base/folders.hpp"

#include <sys/stat.h>

#include <cerrno>

#include "lib/os_error.hpp"

namespace skep::base {

Status make_folder(const std::filesystem::path& path, FolderMode mode) {
  const auto bits = static_cast<mode_t>(mode);
  const auto failure = [&path](int number) {
    return fail_errno("can't make the folder " + path.string(), number);
  };
  struct stat status {};
  if (path.has_parent_path() && stat(path.parent_path().c_str(), &status) != 0 && errno == ENOENT) {
    SKEP_TRY(make_folder(path.parent_path(), mode));
  }
  if (mkdir(path.c_str(), bits) != 0 && errno != EEXIST) return failure(errno);
  if (stat(path.c_str(), &status) != 0) return failure(errno);
  if (!S_ISDIR(status.st_mode)) return failure(ENOTDIR);
  if ((status.st_mode & ALLPERMS) != bits && chmod(path.c_str(), bits) != 0) return failure(errno);
  return {};
}

}  // namespace skep::base
