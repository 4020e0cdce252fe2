// Each fsync() costs a flush of the disk's cache, so a large tree gets one syncfs() instead.
// SPDX-License-Identifier: Apache-2.0
#include "lib/archive/disk.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include <algorithm>
#include <cerrno>

#include "lib/archive/upload_list.hpp"

namespace skep::archiver {
namespace {

constexpr size_t kSyncedFilesMax = 256;  // each stays open
constexpr off_t kSyncedBytesMax = 256 << 20;
constexpr long kZfsMagic = 0x2fc12fc1;

// Opens the tree's files and folders, and has the kernel begin to write them. Other kinds are stored with their folder.
Result<std::vector<Descriptor>> open_if_small(const Tree& tree) {
  std::vector<Descriptor> all;
  off_t bytes = 0;
  const auto open_one = [&](const Entry& entry) -> Status {
    if (!entry.content && !S_ISDIR(entry.about.st_mode)) return {};
    bytes += entry.about.st_size;
    if (all.size() == kSyncedFilesMax || bytes > kSyncedBytesMax)
      return fail(ErrorKind::too_large, "the tree is large");
    // A container may have put something else there meanwhile.
    const Descriptor found = tree.find(entry.name, O_NOFOLLOW);
    const int file = all.emplace_back(open(path_of(found).c_str(), O_RDONLY | O_NONBLOCK)).get();
    SKEP_TRY(must(file, entry.name));
    sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE);  // fsync() reports the errors
    return {};
  };
  SKEP_TRY(read_tree(tree, tree.root, ".", {Detail::basic}, open_one));
  return all;
}

}  // namespace

Status flush(const Tree& tree) {
  const std::string what = "writing to the disk";
  if (const Result<std::vector<Descriptor>> files = open_if_small(tree)) {
    for (const Descriptor& file : *files) {
      // Some shares have no such call for a folder.
      if (fsync(file.get()) != 0 && errno != EINVAL) return must(-1, what);
    }
    return {};
  }
  if ((fcntl(tree.root.get(), F_GETFL) & O_PATH) == 0) return must(syncfs(tree.root.get()), what);
  const Descriptor top(openat(tree.root.get(), ".", O_DIRECTORY));
  return must(top ? syncfs(top.get()) : -1, what);
}

bool has_true_times(int file) {
  constexpr long kMagics[] = {EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC,
                              F2FS_SUPER_MAGIC, kZfsMagic};
  struct statfs system {};
  return fstatfs(file, &system) == 0 && std::ranges::count(kMagics, system.f_type) > 0;
}

Result<uint64_t> stamp_of(const Descriptor& root, const Source& source) {
  const Descriptor top(openat(root.get(), ".", O_DIRECTORY));
  struct stat own {};
  SKEP_TRY(must(top ? fstat(top.get(), &own) : -1, "the volume"));
  const time_t doubtful_from = time(nullptr) - kDoubtSeconds;
  if (!has_true_times(top.get()) || syncfs(top.get()) != 0) return 0;
  uint64_t stamp = 0;
  bool is_doubtful = false;
  const Status read = source([&](const Entry& entry) -> Status {
    const struct stat& about = entry.about;
    is_doubtful = about.st_dev != own.st_dev || about.st_ctime >= doubtful_from;
    if (is_doubtful) return fail(ErrorKind::cancelled, "the rest needn't be read");
    const int64_t facts[] = {static_cast<int64_t>(about.st_ino), about.st_size, about.st_ctime,
                             about.st_ctim.tv_nsec};
    stamp += XXH3_64bits_withSeed(facts, sizeof facts,
                                  XXH3_64bits(entry.name.data(), entry.name.size()));
    return {};
  });
  if (is_doubtful) return 0;
  return read.map([&] { return stamp; });
}

}  // namespace skep::archiver
