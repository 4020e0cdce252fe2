// Collects the tars of small volumes in the job's folder, so that one start of restic saves them all.
//
// That folder is in memory, so it holds only so much. All calls block.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/backup/job/repository.hpp"

namespace skep::backup {

class SmallCopies {
 public:
  // A volume whose node says that it has at most this much is offered to add().
  static constexpr uint64_t kVolumeBytesMax = 4 << 20;

  // Keeps what `produce` writes as `file`, which is from volume_words(), and returns its size. Errors: too_large if
  // there is no room, or another has that name; those of `produce`.
  Result<uint64_t> add(const std::string& file,
                       const std::function<Status(const Restic::Write&)>& produce);
  bool is_empty() const { return files_.empty(); }
  bool is_full() const;
  // The words for Restic::save() that write them all in the run `run`.
  Restic::Words words(const Work& work, const std::string& run) const;
  void clear();

 private:
  std::set<std::string> files_;  // relative to the folder
  uint64_t bytes_ = 0;
};

}  // namespace skep::backup
