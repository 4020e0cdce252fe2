// A tar can be much larger than its volume's disk space, and that size is only the node's word.
// SPDX-License-Identifier: Apache-2.0
#include "features/backup/job/small_copies.hpp"

#include <unistd.h>

#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"

namespace skep::backup {
namespace {

constexpr uint64_t kTarBytesMax = 2 * SmallCopies::kVolumeBytesMax;
constexpr uint64_t kAllBytesMax = 32 << 20;
constexpr size_t kTarsMax = 1000;  // each is an argument of restic

}  // namespace

Result<uint64_t> SmallCopies::add(const std::string& file,
                                  const std::function<Status(const Restic::Write&)>& produce) {
  const auto no_room = [] { return fail(ErrorKind::too_large, "it needs a snapshot of its own"); };
  const std::string path = "." + file;
  if (is_full() || files_.contains(path)) return no_room();
  std::string tar;
  SKEP_TRY(produce([&](std::string_view bytes) -> Status {
    if (tar.size() + bytes.size() > kTarBytesMax) return no_room();
    tar += bytes;
    return {};
  }));
  SKEP_TRY(os::write_file(path, tar));
  files_.insert(path);
  bytes_ += tar.size();
  return tar.size();
}

bool SmallCopies::is_full() const {
  return bytes_ >= kAllBytesMax || files_.size() >= kTarsMax;
}

Restic::Words SmallCopies::words(const Work& work, const std::string& run) const {
  Restic::Words all = volume_tags(work, run);
  all.emplace_back("--force");  // no earlier snapshot has these files
  all.insert(all.end(), files_.begin(), files_.end());
  return all;
}

void SmallCopies::clear() {
  for (const std::string& path : std::exchange(files_, {})) ::unlink(path.c_str());
  bytes_ = 0;
}

}  // namespace skep::backup
