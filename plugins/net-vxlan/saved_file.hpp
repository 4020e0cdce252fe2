// Writes a small file so that a power cut leaves either the old content or the new one.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <fcntl.h>

#include <cstdio>
#include <string>

#include "sdk/os/descriptor.hpp"

namespace skep::net_vxlan {

// Only the owner can read the file. Returns whether that worked, and otherwise sets errno. Blocks.
inline bool save_file(const std::string& path, const std::string& content) {
  const std::string draft = path + ".new";
  const Descriptor out(open(draft.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
  return out && write(out.get(), content.data(), content.size()) == std::ssize(content) &&
         fsync(out.get()) == 0 && std::rename(draft.c_str(), path.c_str()) == 0;
}

}  // namespace skep::net_vxlan
