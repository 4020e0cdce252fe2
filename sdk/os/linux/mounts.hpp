// Lists the mounts that a process sees. A target that uses this header must link libmount.
//
// Paths are as the kernel reports them, without symbolic links. Blocks; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/mount.h>
// After it, so that libmount doesn't define the same flags.
#include <libmount/libmount.h>

#include <memory>
#include <vector>

#include "sdk/os/error.hpp"

namespace skep::os {

struct Mount {
  int id = 0;
  dev_t device = 0;
  std::string root;  // the path within its file system
  std::string point;
  std::string type;
  unsigned long propagation = 0;  // MS_SHARED, MS_SLAVE and the like
};

// Oldest first. A path that is mounted twice is listed twice. `process` is a folder of /proc.
inline Result<std::vector<Mount>> mounts_of(const std::string& process = "/proc/self") {
  const std::string file = process + "/mountinfo";
  const std::shared_ptr<libmnt_table> table(mnt_new_table(), &mnt_unref_table);
  const std::shared_ptr<libmnt_iter> place(mnt_new_iter(MNT_ITER_FORWARD), &mnt_free_iter);
  // By default, libmount skips a line that it can't parse.
  mnt_table_set_parser_errcb(table.get(), [](libmnt_table*, const char*, int) { return -EINVAL; });
  const int failed = mnt_table_parse_file(table.get(), file.c_str());
  if (failed != 0 || mnt_table_is_empty(table.get()) != 0)
    return cant("read", file, failed != 0 ? -failed : ENODATA);
  std::vector<Mount> all;
  for (libmnt_fs* one = nullptr; mnt_table_next_fs(table.get(), place.get(), &one) == 0;) {
    all.push_back({mnt_fs_get_id(one), mnt_fs_get_devno(one), mnt_fs_get_root(one),
                   mnt_fs_get_target(one), mnt_fs_get_fstype(one)});
    mnt_fs_get_propagation(one, &all.back().propagation);
  }
  return all;
}

// The points of this process's mounts at or below `folder`, in the same order.
inline Result<std::vector<std::string>> mounts_below(const std::string& folder) {
  return mounts_of().map([&](const std::vector<Mount>& all) {
    std::vector<std::string> points;
    for (const Mount& one : all) {
      if ((one.point + "/").starts_with(folder + "/")) points.push_back(one.point);
    }
    return points;
  });
}

}  // namespace skep::os
