// Nested subvolumes are found and deleted by their ids, because a container can put one at a path of
// any length.
// SPDX-License-Identifier: Apache-2.0
#include "subvolumes.hpp"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <optional>
#include <vector>

#include "sdk/os/error.hpp"

namespace skep::volume_btrfs {
namespace {

btrfs_ioctl_get_subvol_info_args info_of(const fs::path& path) {
  btrfs_ioctl_get_subvol_info_args info{};
  // Linux 6.1 returns 1 on success.
  check(ioctl(open_folder(path).get(), BTRFS_IOC_GET_SUBVOL_INFO, &info) >= 0, "inspect", path);
  return info;
}

// The id of a subvolume that is directly inside the one with the id `parent`.
std::optional<uint64_t> first_child(const fs::path& folder, uint64_t parent) {
  btrfs_ioctl_search_args search{};
  search.key.tree_id = BTRFS_ROOT_TREE_OBJECTID;
  search.key.min_objectid = search.key.max_objectid = parent;
  search.key.min_type = search.key.max_type = BTRFS_ROOT_REF_KEY;
  search.key.max_offset = search.key.max_transid = UINT64_MAX;
  search.key.nr_items = 1;
  check(ioctl(open_folder(folder).get(), BTRFS_IOC_TREE_SEARCH, &search) == 0, "search", folder);
  if (search.key.nr_items == 0) return std::nullopt;
  btrfs_ioctl_search_header found{};
  std::memcpy(&found, search.buf, sizeof found);
  return uint64_t{found.offset};
}

void create_at(const fs::path& path, unsigned long request, btrfs_ioctl_vol_args_v2 arguments) {
  path.filename().string().copy(arguments.name, sizeof arguments.name - 1);
  check(ioctl(open_folder(path.parent_path()).get(), request, &arguments) == 0, "create", path);
}

}  // namespace

void check(bool succeeded, const char* action, const fs::path& path) {
  if (!succeeded) os::must<void>(os::cant(action, path.native()));
}

Descriptor open_folder(const fs::path& path) {
  Descriptor folder(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  check(folder.get() >= 0, "open", path);
  return folder;
}

void create_subvolume(const fs::path& path) {
  create_at(path, BTRFS_IOC_SUBVOL_CREATE_V2, {});
}

void snapshot_subvolume(const fs::path& from, const fs::path& to, Access access) {
  const Descriptor source = open_folder(from);
  btrfs_ioctl_vol_args_v2 arguments{};
  arguments.fd = source.get();
  arguments.flags = access == Access::read_only ? BTRFS_SUBVOL_RDONLY : 0;
  create_at(to, BTRFS_IOC_SNAP_CREATE_V2, arguments);
}

void delete_subvolume(const fs::path& path) {
  if (!fs::exists(fs::symlink_status(path))) return;
  const fs::path folder = path.parent_path();
  std::vector<uint64_t> ids = {info_of(path).treeid};
  // A plain folder has the id of the subvolume that contains it.
  if (ids.front() == info_of(folder).treeid)
    os::must<void>(os::cant("delete", path.native() + ", which is no subvolume", EINVAL));
  while (!ids.empty()) {
    if (const std::optional<uint64_t> child = first_child(folder, ids.back())) {
      ids.push_back(*child);
      continue;
    }
    btrfs_ioctl_vol_args_v2 arguments{};
    arguments.flags = BTRFS_SUBVOL_SPEC_BY_ID;
    arguments.subvolid = ids.back();
    ids.pop_back();
    check(ioctl(open_folder(folder).get(), BTRFS_IOC_SNAP_DESTROY_V2, &arguments) == 0, "delete",
          path);
  }
}

bool has_nested_subvolume(const fs::path& path) {
  return first_child(path, info_of(path).treeid).has_value();
}

// After a subvolume's rename, an fsync of its folder commits btrfs's whole transaction, in the
// calling thread. BTRFS_IOC_START_SYNC leaves that to a kernel thread, which misses the request if it
// is busy, and then sleeps for 30 s. syncfs() would also write the files of all other volumes.
void commit_rename(const fs::path& path) {
  check(fsync(open_folder(path.parent_path()).get()) == 0, "sync", path);
}

void free_deleted(const fs::path& folder) {
  check(ioctl(open_folder(folder).get(), BTRFS_IOC_SYNC) == 0, "sync", folder);
}

Uuid uuid_of(const fs::path& path) {
  return std::to_array(info_of(path).uuid);
}

uint64_t transaction_of(const fs::path& path) {
  return info_of(path).otransid;
}

}  // namespace skep::volume_btrfs
