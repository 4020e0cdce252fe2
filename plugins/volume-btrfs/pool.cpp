// The file grows when btrfs has little *unallocated* space. That falls as soon as a program writes,
// whereas statvfs() changes only when btrfs has recorded the data. And without unallocated space,
// btrfs can't extend its metadata, however much statvfs() shows.
// SPDX-License-Identifier: Apache-2.0
#include "pool.hpp"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/loop.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "sdk/os/files.hpp"
#include "skep/cpp/program.hpp"

namespace skep::volume_btrfs {
namespace {

using sdk::Failure;

constexpr int64_t kMiB = 1 << 20;
constexpr int64_t kFileBytesMin = 256 * kMiB;
constexpr int64_t kDiskFloorBytes = 64 * kMiB;  // that even volumes in use leave to skepd
constexpr int kLoopTriesMax = 100;              // other programs may take the free device first

struct statfs file_system_of(const fs::path& path) {
  struct statfs about {};
  check(statfs(path.c_str(), &about) == 0, "measure", path);
  return about;
}

// The disk that has the pool, and the margins that suit its size. All in bytes.
struct Disk {
  explicit Disk(const fs::path& path) {
    const struct statfs about = file_system_of(path);
    const auto total = static_cast<int64_t>(about.f_blocks) * about.f_bsize;
    free = static_cast<int64_t>(about.f_bavail) * about.f_bsize;
    headroom = std::min(total / 8, 2048 * kMiB);
    spare = std::max<int64_t>(0, free - std::min(total / 20, 5120 * kMiB));
  }
  int64_t free;
  int64_t headroom;  // what the pool keeps unallocated: about a second of the fastest writes
  int64_t spare;     // the part of `free` that the pool may take before it has to
};

bool is_mount_point(const fs::path& path) {
  struct statx about {};
  return statx(AT_FDCWD, path.c_str(), 0, 0, &about) == 0 &&
         (about.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

void allocate(const fs::path& path, int64_t bytes, int flags = 0) {
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CLOEXEC | flags, 0600));
  check(file && fallocate(file.get(), 0, 0, bytes) == 0 && fsync(file.get()) == 0, "allocate",
        path);
}

struct Loop {
  fs::path path;
  Descriptor device;  // keeps it attached until it is mounted
};

// The loop device that has `file`. A mount in another namespace may keep one alive, and a second device
// for the same file would corrupt it.
Loop find_loop(const fs::path& file) {
  struct stat own {};
  check(stat(file.c_str(), &own) == 0, "inspect", file);
  for (const fs::path& block : fs::directory_iterator("/sys/block")) {
    // Only devices with our file's name are asked, because one on a dead file system would hang.
    if (!os::read_or_empty(block / "loop/backing_file").ends_with(file.filename().string() + "\n"))
      continue;
    const fs::path path = "/dev" / block.filename();
    Descriptor device(::open(path.c_str(), O_RDWR | O_CLOEXEC));
    loop_info64 info{};
    const bool has_answered = device && ioctl(device.get(), LOOP_GET_STATUS64, &info) == 0;
    // These two mean that it was detached meanwhile, or belongs to another container.
    check(has_answered || errno == ENXIO || errno == ENOENT, "inspect", path);
    if (has_answered && info.lo_inode == own.st_ino && info.lo_device == own.st_dev)
      return {path, std::move(device)};
  }
  return {"", Descriptor()};
}

Loop attach_loop(const fs::path& file) {
  if (Loop found = find_loop(file); found.device) return found;
  const Descriptor backing(::open(file.c_str(), O_RDWR | O_CLOEXEC));
  check(backing.get() >= 0, "open", file);
  const Descriptor control(::open("/dev/loop-control", O_RDWR | O_CLOEXEC));
  loop_config config{};
  config.fd = static_cast<uint32_t>(backing.get());
  config.block_size = 4096;
  config.info.lo_flags = LO_FLAGS_AUTOCLEAR | LO_FLAGS_DIRECT_IO;
  for (int tries = 0; control && tries < kLoopTriesMax; ++tries) {
    const fs::path path = "/dev/loop" + std::to_string(ioctl(control.get(), LOOP_CTL_GET_FREE));
    Descriptor device(::open(path.c_str(), O_RDWR | O_CLOEXEC));
    if (device && ioctl(device.get(), LOOP_CONFIGURE, &config) == 0)
      return {path, std::move(device)};
    if (errno != EBUSY) break;
  }
  throw Failure(SKEP_E_UNAVAILABLE, std::string("this node has no usable loop device (") +
                                        std::strerror(errno) +
                                        "); load the module loop, or set the driver's root to a "
                                        "folder on btrfs");
}

// The bytes that programs have written, and that statvfs() doesn't count yet: those in the page cache,
// and those that have their place on the disk but wait for btrfs's next commit, such as direct writes.
int64_t pending_bytes(const Descriptor& folder) {
  btrfs_ioctl_fs_info_args info{};
  if (ioctl(folder.get(), BTRFS_IOC_FS_INFO, &info) != 0) return 0;
  std::string path = "/sys/fs/btrfs/";
  for (size_t at = 0; at < sizeof info.fsid; ++at) {
    if (at >= 4 && at <= 10 && at % 2 == 0) path += '-';
    for (const int digit : {info.fsid[at] >> 4, info.fsid[at] & 15})
      path += "0123456789abcdef"[digit];
  }
  path += "/allocation/data/bytes_";
  return std::atoll(os::read_or_empty(path + "may_use").c_str()) +
         std::atoll(os::read_or_empty(path + "reserved").c_str());
}

}  // namespace

bool Pool::open() {
  const std::scoped_lock lock(mutex_);
  return open_locked();
}

bool Pool::open_locked() {
  if (!fs::exists(file_))
    return fs::exists(folder_) && file_system_of(folder_).f_type == BTRFS_SUPER_MAGIC;
  if (is_mount_point(folder_)) return true;
  fs::create_directory(folder_);
  const Loop loop = attach_loop(file_);
  // A discard would punch holes into the file.
  if (mount(loop.path.c_str(), folder_.c_str(), "btrfs", MS_NOATIME, "nodiscard") == 0) return true;
  throw Failure(SKEP_E_UNAVAILABLE,
                errno == ENODEV ? "this node's kernel has no btrfs; install one that has it"
                                : "can't mount " + file_.string() + ": " + std::strerror(errno));
}

void Pool::create() {
  const std::scoped_lock lock(mutex_);
  fs::create_directory(folder_);
  if (!open_locked()) {
    const Disk disk(folder_);
    if (disk.free < kFileBytesMin + kDiskFloorBytes)
      throw Failure(SKEP_E_EXHAUSTED, "the disk of " + folder_.string() +
                                          " has less than 320 MiB free; make room there");
    const fs::path draft = file_.string() + ".new";
    try {
      allocate(draft, std::max(kFileBytesMin, std::min(disk.spare, disk.headroom) / kMiB * kMiB),
               O_CREAT | O_TRUNC);
      // Each fsync writes a few whole tree nodes, so the smallest ones give a database more commits.
      sdk::run_program({"mkfs.btrfs", "--quiet", "--nodiscard", "--metadata=single",
                        "--nodesize=" + std::to_string(getpagesize()), draft});
      fs::rename(draft, file_);
      os::must(os::sync_path(file_.parent_path()));
      open_locked();
    } catch (const std::exception&) {
      fs::remove(draft);
      fs::remove(file_);  // it has never been mounted
      throw;
    }
  }
  // Containers can leave set-user-ID programs and device nodes in their volumes.
  fs::permissions(folder_, fs::perms::owner_all);
}

void Pool::delete_if_empty() {
  const std::scoped_lock lock(mutex_);
  if (fs::exists(file_) && is_mount_point(folder_) && fs::is_empty(folder_) &&
      umount(folder_.c_str()) == 0)
    fs::remove(file_);
}

void Pool::grow(int64_t bytes) {
  allocate(file_, bytes / kMiB * kMiB);
  btrfs_ioctl_vol_args all{};
  std::strcpy(all.name, "max");
  check(ioctl(find_loop(file_).device.get(), LOOP_SET_CAPACITY) == 0 &&
            ioctl(open_folder(folder_).get(), BTRFS_IOC_RESIZE, &all) == 0,
        "grow", file_);
}

Pool::Space Pool::make_room() {
  const std::scoped_lock lock(mutex_);
  if (!fs::exists(folder_) || file_system_of(folder_).f_type != BTRFS_SUPER_MAGIC) return {};
  const Descriptor folder = open_folder(folder_);
  const Disk disk(file_.parent_path());
  int64_t available = disk.spare;
  if (struct stat file{}; stat(file_.c_str(), &file) == 0) {
    btrfs_ioctl_dev_info_args device{};
    device.devid = 1;
    check(ioctl(folder.get(), BTRFS_IOC_DEV_INFO, &device) == 0, "measure", file_);
    const auto size = static_cast<int64_t>(device.total_bytes);
    const int64_t unallocated = size - static_cast<int64_t>(device.bytes_used);
    available += Disk(folder_).free;
    // The disk's reserve goes only to a pool that is about to be full.
    const int64_t step = disk.headroom / 8;
    const int64_t may_take = unallocated < step && available < step
                                 ? std::min(step, disk.free - kDiskFloorBytes)
                                 : disk.spare;
    const int64_t more = std::min(may_take, disk.headroom - unallocated + step);
    if (unallocated < disk.headroom && more >= 16 * kMiB) {
      grow(size + more);
    } else if (file.st_blocks * 512 < file.st_size &&
               file.st_size - file.st_blocks * 512 < disk.spare) {
      allocate(file_, file.st_size);  // fstrim has punched holes
    }
  }
  available -= pending_bytes(folder);
  const int64_t low = disk.headroom / 2;
  return {available >= low       ? Room::plenty
          : available >= low / 2 ? Room::low
                                 : Room::critical,
          std::max<int64_t>(0, available - low)};
}

}  // namespace skep::volume_btrfs
