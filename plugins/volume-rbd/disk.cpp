// Formats, mounts, grows and releases a volume's ext4. As its last action, mount() writes the state
// file "bytes", which holds the device size that the file system has been grown to.
// SPDX-License-Identifier: Apache-2.0
#include "disk.hpp"

#include <linux/capability.h>
#include <sys/prctl.h>

#include "files.hpp"

namespace skep::volume_rbd {
namespace {

constexpr int kBlkidFoundNothing = 2;
constexpr int kFsckLeftErrors = 4;  // fsck exit codes from this one up mean that errors remain

// Whether ext4 can grow while it is mounted. A node in a container may lack the capability for
// that.
bool grows_while_mounted() {
  return prctl(PR_CAPBSET_READ, CAP_SYS_RESOURCE) == 1;
}

}  // namespace

// Creates a file system on the device, unless blkid finds a signature there. A signature means an
// operator's data or a complete file system, since mkfs writes the superblock last. Requires: the
// caller knows that the device is new, because blkid also finds nothing on a device that it can't
// read.
void format(const std::string& device) {
  const Exit probed = run({"blkid", "--probe", device});
  if (probed.status != kBlkidFoundNothing) {
    probed.checked();
    return;
  }
  // A new RBD image reads as zeros, so mkfs needn't discard or zero anything. -Tdefault gives even
  // a small volume a layout that can grow.
  run({"mkfs.ext4", "-q", "-m0", "-Tdefault", "-Enodiscard,lazy_itable_init=1,lazy_journal_init=1",
       device})
      .checked();
}

bool Disk::ready() const {
  return mapped() && !mounted_at(root_).empty() && fs::exists(folder_ / "bytes");
}

sdk::VolumeUsage Disk::usage() const {
  const fs::space_info space = fs::space(root_);
  return {static_cast<int64_t>(space.capacity - space.free), static_cast<int64_t>(space.available)};
}

std::string Disk::map(const Image& image) {
  release();
  fs::create_directories(root_);
  return mapping_->map(image);
}

void Disk::mount(const std::string& device, const Image& image) {
  if (const Exit fsck = run({"e2fsck", "-p", device}); fsck.status >= kFsckLeftErrors) {
    throw Failure(SKEP_E_UNAVAILABLE,
                  "the image holds no sound ext4, and is not reformatted: " + fsck.error_text);
  }
  if (!grows_while_mounted()) run({"resize2fs", "-f", device}).checked();
  mapping_->mount(root_, "errors=remount-ro,noinit_itable");
  run({"mkdir", "-p", "-m755", data()}).checked();
  write_line(folder_ / "bytes", std::to_string(grows_while_mounted() ? 0 : image.bytes));
}

bool Disk::grow(const Image& image) {
  if (read_line(folder_ / "bytes") == std::to_string(image.bytes)) return true;
  if (!grows_while_mounted()) return false;
  const fs::path device =
      "/dev" / fs::read_symlink("/sys/dev/block/" + mounted_at(root_)).filename();
  mapping_->refresh(device);
  run({"resize2fs", device}).checked();
  write_line(folder_ / "bytes", std::to_string(image.bytes));
  return true;
}

void Disk::release() {
  if (!fs::exists(folder_)) return;
  // Flush with syncfs first: umount flushes too, but doesn't report write errors.
  const auto flush = [&] {
    const int root = open(root_.c_str(), O_RDONLY);
    return root >= 0 && syncfs(root) == 0;
  };
  const int error = mounted_at(root_).empty() ? 0 : attempt(flush);
  remove_mount_point(root_, error == 0 ? 0 : MNT_DETACH);
  check(error, "the last writes to volume " + folder_.filename().string() + " may be lost");
  mapping_->unmap();
  remove_folder();
}

void Disk::discard() {
  if (!fs::exists(folder_)) return;
  mapping_->sever();
  remove_mount_point(root_, MNT_DETACH);
  remove_folder();
}

// Doesn't use fs::remove_all, which would delete the volume's data if it were still mounted.
void Disk::remove_folder() {
  for (const fs::path& file : fs::directory_iterator(folder_)) fs::remove(file);
  fs::remove(folder_);
}

}  // namespace skep::volume_rbd
