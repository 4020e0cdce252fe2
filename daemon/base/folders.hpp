// Creates skepd's folders with explicit permissions.
//
// Containers write files under these folders, with any owner and mode, such as setuid root. A local
// user who could reach such a file could run it as root. So a folder has mode 0700 unless other
// users need something in it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>

#include "core/base/result.hpp"

namespace skep::base {

enum class FolderMode {
  closed = 0700,    // for its owner only
  passable = 0711,  // others can reach what they know by name, such as the API socket
};

// Makes the folder and its missing parents with `mode`, whatever the umask. If the folder exists,
// its mode is corrected; existing parents stay as they are. Errors: internal, with path and reason.
// Blocks on the disk. [any-thread]
Status make_folder(const std::filesystem::path& path, FolderMode mode);

}  // namespace skep::base
