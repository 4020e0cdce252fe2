// A sandbox for the programs that copy and remove. They see the image's directory and the volume,
// and can only read the rest of the machine.
//
// A container that already has the volume mounted can change it at any time, including the files
// being copied. It could put a link to the node's /etc, or a disk device, in the copy's path. So
// the programs run in a mount namespace where only the volume is writable and no device can be
// opened. /proc is hidden, because its links lead out of any namespace. The namespace is private to
// the calling thread and disappears when that thread exits for any reason.
//
// An overlay mount combines the image's layers. Their paths are passed to the kernel as short
// links, because together they must fit into a page.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <filesystem>
#include <optional>
#include <string>

#include "runtime-containerd/populate_common.hpp"
#include "runtime-containerd/user.hpp"

namespace skep::containerd {

class FillingView {
 public:
  // Moves the calling thread, which must be a dedicated one, into the namespace. The view is built
  // on the directory `cover`. `target` is the absolute path in the image, and `volume` is the
  // volume's path.
  FillingView(const std::filesystem::path& cover, const RootLayers& layers,
              const std::string& target, const std::string& volume);

  // Whether the image has a folder at the target.
  bool has_source() const { return has_source_; }

  // Copies the image's directory into the volume's subdirectory `name`, with the metadata in
  // `kept`. When `stop` is signalled, kills the program and waits for it. The program also holds
  // `lock`.
  void copy_to(const std::string& name, Metadata kept, const std::string& copier,
               const Descriptor& lock, const Stop& stop) const;
  // Recursively removes `name` from the volume. Succeeds if it doesn't exist.
  void remove(const std::string& name, const Descriptor& lock, const Stop& stop) const;

 private:
  void show_source(const RootLayers& layers, const std::string& target);
  void close_in(const std::string& volume) const;

  std::filesystem::path cover_;
  bool has_source_ = false;
};

}  // namespace skep::containerd
