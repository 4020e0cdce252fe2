// Flags are read from btrfs's tree by inode number. A stream's paths are those of a tree that is half
// changed, and a search of the tree skips all that is older than the base.
// SPDX-License-Identifier: Apache-2.0
#include "file_flags.hpp"

#include <endian.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>

namespace skep::volume_btrfs {
namespace {

// Each flag as btrfs stores it, and as FS_IOC_SETFLAGS takes it.
constexpr std::array<std::pair<uint64_t, int>, 5> kFlags = {{{1 << 1, FS_NOCOW_FL},
                                                             {1 << 5, FS_SYNC_FL},
                                                             {1 << 8, FS_NODUMP_FL},
                                                             {1 << 9, FS_NOATIME_FL},
                                                             {1 << 10, FS_DIRSYNC_FL}}};
constexpr uint64_t kTopInode = BTRFS_FIRST_FREE_OBJECTID;

struct Inode {
  uint64_t number = 0;
  uint64_t generation = 0;  // tells it from a deleted file of the same number
  uint64_t flags = 0;       // only those of kFlags
};

// The first file or folder with a number from `first` to `last`, in a part of the tree that has been written
// since `transaction`.
std::optional<Inode> find_inode(const Descriptor& subvolume, uint64_t first, uint64_t last,
                                uint64_t transaction = 0) {
  for (uint64_t next = first; next <= last;) {
    btrfs_ioctl_search_args search{};
    search.key.min_objectid = next;
    search.key.max_objectid = last;
    search.key.min_type = search.key.max_type = BTRFS_INODE_ITEM_KEY;
    search.key.min_transid = transaction;
    search.key.max_transid = UINT64_MAX;
    search.key.nr_items = 1;
    // An item of another type may be too large for the buffer. Its header is there all the same.
    check(ioctl(subvolume.get(), BTRFS_IOC_TREE_SEARCH, &search) == 0, "search", "a snapshot");
    if (search.key.nr_items == 0) break;
    btrfs_ioctl_search_header found{};
    btrfs_inode_item item{};
    std::memcpy(&found, search.buf, sizeof found);
    std::memcpy(&item, search.buf + sizeof found, sizeof item);
    next = found.objectid + 1;
    const mode_t mode = le32toh(item.mode);
    if (found.type != BTRFS_INODE_ITEM_KEY || item.nlink == 0 || !(S_ISREG(mode) || S_ISDIR(mode)))
      continue;
    Inode inode{found.objectid, le64toh(item.generation)};
    for (const auto& flag : kFlags) inode.flags |= le64toh(item.flags) & flag.first;
    return inode;
  }
  return std::nullopt;
}

uint64_t flags_of(const Descriptor& subvolume, uint64_t number) {
  return find_inode(subvolume, number, number).value_or(Inode()).flags;
}

// One of the inode's paths within its subvolume.
std::string path_of(const Descriptor& subvolume, uint64_t number) {
  std::array<uint64_t, 512> answer{};  // the most that the kernel fills
  btrfs_ioctl_ino_path_args query{};
  query.inum = number;
  query.size = sizeof answer;
  query.fspath = reinterpret_cast<uintptr_t>(answer.data());
  check(ioctl(subvolume.get(), BTRFS_IOC_INO_PATHS, &query) == 0, "find", "a file's path");
  // After the head come the paths' offsets, which count from there.
  const uint64_t* const offsets = &answer[sizeof(btrfs_data_container) / sizeof(uint64_t)];
  errno = ENAMETOOLONG;
  check(*offsets != 0, "find", "a file's path");
  return reinterpret_cast<const char*>(offsets) + *offsets;
}

}  // namespace

FlagSender::FlagSender(const fs::path& snapshot, const fs::path& base, Emit emit)
    : snapshot_(open_folder(snapshot)),
      base_(base.empty() ? Descriptor() : open_folder(base)),
      base_transaction_(base.empty() ? 0 : transaction_of(base)),
      top_flags_(flags_of(snapshot_, kTopInode)),
      emit_(std::move(emit)) {}

void FlagSender::follow(const Command& command) const {
  const Verb verb = command.verb();
  if (verb == Verb::subvol || verb == Verb::snapshot) {
    if (top_flags_ != 0 || (base_ && flags_of(base_, kTopInode) != 0))
      emit_(fileattr_command("", top_flags_));
    if (base_) emit_changes();
  } else if (verb == Verb::mkfile || verb == Verb::mkdir) {
    // A stream makes each file in the top folder, whose flags it inherits, and then moves it.
    const uint64_t flags = flags_of(snapshot_, command.number(Field::ino));
    if (flags != 0 || top_flags_ != 0) emit_(fileattr_command(command.field(Field::path), flags));
  }
}

// At the stream's start, the copy still has the paths of the base.
void FlagSender::emit_changes() const {
  for (uint64_t next = kTopInode + 1;;) {
    const std::optional<Inode> now =
        find_inode(snapshot_, next, BTRFS_LAST_FREE_OBJECTID, base_transaction_);
    if (!now) return;
    const std::optional<Inode> before = find_inode(base_, now->number, now->number);
    const bool differs =
        before && before->generation == now->generation && before->flags != now->flags;
    emit_(differs ? fileattr_command(path_of(base_, now->number), now->flags) : "");
    next = now->number + 1;
  }
}

void set_flags(const Descriptor& file, uint64_t flags, const fs::path& name) {
  int present = 0;
  check(ioctl(file.get(), FS_IOC_GETFLAGS, &present) == 0, "read the attributes of", name);
  const auto change_to = [&](int wanted) {
    if (std::exchange(present, wanted) == wanted) return;
    check(ioctl(file.get(), FS_IOC_SETFLAGS, &wanted) == 0, "set the attributes of", name);
  };
  // btrfs refuses C until an inherited setting for compression is gone.
  if ((flags & kFlags[0].first) != 0) change_to(present & ~(FS_COMPR_FL | FS_NOCOMP_FL));
  int wanted = present;
  for (const auto& [stored, flag] : kFlags)
    wanted = (flags & stored) != 0 ? wanted | flag : wanted & ~flag;
  change_to(wanted);
}

}  // namespace skep::volume_btrfs
