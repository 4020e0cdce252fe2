// Remembers which copy in the repository has each large volume as it was at its stamp (lib/archive/disk.hpp). While the
// stamp stays the same, later backups name that copy, and the volume is neither paused nor read.
//
// This is a cache on one manager. Without it, all is read again. A copy counts only while the repository lists it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/backup/job/repository.hpp"

namespace skep::backup {

class Stamps {
 public:
  explicit Stamps(const Work& work);

  // The copy of the item `key` that has this stamp, or null.
  const Copy* find(const std::string& key, uint64_t stamp) const;
  void add(const StampedCopy& one) { known_[one.key] = one; }
  void forget(const std::string& key) { known_.erase(key); }
  // Writes the cache, without the copies that are too old. Only warns if it can't.
  void store() const;

 private:
  const std::string path_;
  std::map<std::string, StampedCopy> known_;
};

// Whether a new backup may rely on `copy`.
bool may_reuse(const Copy& copy, const Catalog& catalog);

}  // namespace skep::backup
