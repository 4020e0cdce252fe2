// An image as a device of this node: through the kernel's rbd, or through rbd-fuse for tests.
//
// Each mapping is a new Ceph client. `blocklist add` returns before the OSDs know of it, but an OSD
// serves a new client only once it has that client's cluster map, which has the fence. A mapping
// outlives the driver. These objects hold no state, and ask the kernel. Methods block and throw.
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

  // Whether the client exists. Doesn't wait for Ceph.
  virtual bool exists() const = 0;
  // Starts the client, and returns the path of the image's bytes. Writes nothing to the image.
  virtual std::string map(const Image& image) = 0;
  // Mounts the image's ext4.
  virtual void mount(const fs::path& target, const char* options) = 0;
  // Makes the mounted `device` notice that the image has grown.
  virtual void refresh(const std::string& device) = 0;
  // Ends the client, if any. BUSY while the device is open, or mounted in any mount namespace.
  virtual void unmap() = 0;
  // Ends the client, if any, without a flush. A process that still uses it gets I/O errors.
  virtual void sever() = 0;
};

// `folder` is named after the image, and holds the mapping's files. `ceph` is borrowed.
std::unique_ptr<Mapping> kernel_mapping(const Ceph& ceph, const fs::path& folder,
                                        const std::string& options);
std::unique_ptr<Mapping> fuse_mapping(const Ceph& ceph, const fs::path& folder);

}  // namespace skep::volume_rbd
