// A Ceph volume on this node: its RBD image mapped as a device, and the ext4 file system on it.
//
// Its state is only in the kernel (mapping and mount) and in a folder under run_dir. So a restart
// of the driver loses nothing, and a reboot leaves nothing. Methods throw. Non-const methods may
// block on the storage, and run one at a time for a volume.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "mapping.hpp"
#include "skep/cpp/volume.hpp"

namespace skep::volume_rbd {

// Makes a file system on a device that is known to be new. Can be interrupted and repeated.
void format(const std::string& device);

class Disk {
 public:
  Disk(fs::path folder, std::unique_ptr<Mapping> mapping)
      : folder_(std::move(folder)), root_(folder_ / "mount"), mapping_(std::move(mapping)) {}

  bool mapped() const { return mapping_->exists(); }
  // Whether the image is mapped, and mount() has succeeded since.
  bool ready() const;
  const fs::path& root() const { return root_; }
  // The folder that is mounted into containers. It isn't the file system's root, because that
  // contains lost+found, and programs such as PostgreSQL refuse such a folder.
  fs::path data() const { return root_ / "data"; }
  // Returns the used and available bytes of the disk's file system. Requires ready().
  sdk::VolumeUsage usage() const;

  // Maps the RBD image to a block device, and returns the device's path. First releases any mount
  // or mapping that an earlier attempt has left behind.
  std::string map(const Image& image);
  // Checks the file system and mounts it.
  void mount(const std::string& device, const Image& image);
  // Grows the mounted file system if the image has grown. Returns false if this node can do that
  // only at the next mount.
  bool grow(const Image& image);
  // Flushes, unmounts and unmaps. If the flush fails, it unmounts and throws; call again to unmap.
  void release();
  // Like release(), but drops unwritten data: it unmaps first, so that the unmount can't write.
  void discard();

 private:
  void remove_folder();

  const fs::path folder_;
  const fs::path root_;
  const std::unique_ptr<Mapping> mapping_;
};

}  // namespace skep::volume_rbd
