// Limits a directory's size with a project quota (ext4 and XFS, mounted with prjquota).
//
// A limited directory gets a project id that nothing else on the file system uses. Files created
// under it inherit the id, and the file system enforces the limit. An id is free if it has neither
// limit nor usage, so there is no table of ids to lose. If quotas are only accounted and not
// enforced, limits are unavailable, and why_not() says so.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <mutex>
#include <string>

namespace skep::volume_local {

class ProjectQuota {
 public:
  // Manages the quotas of the file system that `root` is on.
  explicit ProjectQuota(std::string root) : root_(std::move(root)) {}

  // Returns why this file system can't enforce volume size limits, or "" if it can. [any-thread]
  std::string why_not() const;
  // Limits the empty directory `folder` to `bytes` (rounded up to KiB) with a new file system
  // project quota. Returns the project id. Throws Failure. [any-thread]
  uint32_t limit(const std::string& folder, int64_t bytes);
  // Removes the quota with this project id, after its directory has been removed. [any-thread]
  void release(uint32_t project) const;

 private:
  std::string root_;
  std::mutex choosing_;
};

}  // namespace skep::volume_local
