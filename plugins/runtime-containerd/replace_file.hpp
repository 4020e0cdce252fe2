// Writes a small file in a container's log folder. A task can bind that folder and put links there,
// so none is followed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <fcntl.h>

#include <cstdio>
#include <string>

#include "sdk/os/descriptor.hpp"

namespace skep {

// Replaces the file at once, with one that only its owner can read. Returns whether that worked.
inline bool replace_private_file(const std::string& path, const std::string& text) {
  const std::string draft = path + ".new";
  unlink(draft.c_str());
  const Descriptor file(open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  return write(file.get(), text.data(), text.size()) == std::ssize(text) &&
         std::rename(draft.c_str(), path.c_str()) == 0;
}

}  // namespace skep
