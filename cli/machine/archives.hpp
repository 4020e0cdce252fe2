// Finds, downloads and verifies the archives of skep that are to be installed, one for each architecture.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <mutex>
#include <set>
#include <vector>

#include "core/base/result.hpp"

namespace skep::cli::machine {

// A release archive whose checksum has been verified. All fields except `path` and `sha256` come
// from the file skep/release in the archive.
struct Archive {
  std::string path;
  std::string sha256;  // in hex, as computed here
  std::string version;
  std::string architecture;
  std::string build;
  int64_t feature_level = 0;  // the highest that it can read
};

// The archives of one version. Any thread may call its methods, which block.
class Archives {
 public:
  // Reads the archives at `paths`. If `paths` is empty, searches for those of this program's version, and may find none.
  // Errors: invalid if an archive is damaged, if their versions differ, or if two are for the same architecture.
  Status read(std::vector<std::string> paths);

  // Returns the archive for "amd64" or "arm64". Unless the user has named the archives, a missing one is downloaded from
  // skep's releases. Errors: not_found.
  Result<Archive> obtain(const std::string& architecture);

  // Those that were read or downloaded so far.
  std::vector<Archive> all();

 private:
  Status add(const std::string& path);

  std::mutex mutex_;
  std::vector<Archive> archives_;
  bool may_download_ = false;
  std::set<std::string> tried_;  // the architectures whose download has begun
};

}  // namespace skep::cli::machine
