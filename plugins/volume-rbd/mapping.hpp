// Maps a Ceph image to a device on this node: with the kernel's rbd, or with rbd-fuse for tests.
//
// Each mapping is a new Ceph client, which makes fences safe. `blocklist add` returns before Ceph's
// storage daemons (OSDs) know of the fence, but an OSD serves a new client only once it has that
// client's cluster map, which includes the fence. A mapping outlives the driver, so these objects
// hold no state and ask the kernel. Methods block and throw.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <memory>

#include "ceph.hpp"

namespace skep::volume_rbd {

namespace fs = std::filesystem;

class Mapping {
 public:
  virtual ~Mapping() = default;

  // Whether the image is mapped. Doesn't wait for Ceph.
  virtual bool exists() const = 0;
  // Maps the image, and returns the path of its device or file. Writes nothing to the image.
  virtual std::string map(const Image& image) = 0;
  // Mounts the image's ext4.
  virtual void mount(const fs::path& target, const char* options) = 0;
  // Makes the mounted `device` notice that the image has grown.
  virtual void refresh(const std::string& device) = 0;
  // Unmaps the image, if mapped. Throws BUSY while the device is open, or mounted in any namespace.
  virtual void unmap() = 0;
  // Unmaps the image by force, without a flush. A process that still uses it gets I/O errors.
  virtual void sever() = 0;
};

// These return a Mapping that uses the kernel's rbd or rbd-fuse. `folder` is named after the Ceph
// image, and holds the mapping's files. `ceph` must outlive the result.
std::unique_ptr<Mapping> kernel_mapping(const Ceph& ceph, const fs::path& folder,
                                        const std::string& options);
std::unique_ptr<Mapping> fuse_mapping(const Ceph& ceph, const fs::path& folder);

}  // namespace skep::volume_rbd
