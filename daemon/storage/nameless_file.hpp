// An unnamed temporary file. Its space is always freed when the object is destroyed. Used for
// output that must be complete before its first byte is sent.
//
// Blocking; one thread at a time.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "sdk/os/descriptor.hpp"

namespace skep::storage {

class NamelessFile {
 public:
  static Result<NamelessFile> create(const std::string& folder);

  // Writes all bytes or fails; exhausted if the disk is full.
  Status append(std::string_view bytes);
  // Reads `most` bytes at `offset`, or fewer if the file ends first.
  Result<std::string> read(uint64_t offset, size_t most) const;
  uint64_t size() const { return size_; }

 private:
  explicit NamelessFile(int file) : file_(file) {}
  Descriptor file_;
  uint64_t size_ = 0;
};

}  // namespace skep::storage
