// A simulated block device: data that was written but not flushed may be lost in a power cut,
// sector by sector, in any combination.
//
// Files are numbered and grow on write. Unwritten sectors read as zeros. A flush makes a file's
// sectors durable. This class has all content-independent disk faults: failed flushes, a full disk
// and bit rot.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "tests/sim/random.hpp"

namespace skep::sim {

inline constexpr size_t kSectorBytes = 512;

struct DeviceFaults {
  uint32_t failing_flushes = 0;  // the next N flushes fail
  bool dead = false;             // nothing is read, written or flushed
  bool full = false;             // a file may not grow
};

class Device {
 public:
  // Requires: offset is sector-aligned. Partial sectors are padded with zeros.
  Status write(uint64_t file, uint64_t offset, std::string_view bytes);
  Status flush(uint64_t file);
  // The current content; empty for a missing file.
  Result<std::string_view> read(uint64_t file) const;
  void remove(uint64_t file) { files_.erase(file); }

  // Each unflushed sector keeps either its old or its new content.
  void lose_power(Random& random);
  // Requires: inside the file.
  void flip_bit(uint64_t file, uint64_t offset, int bit);
  void wipe() { files_.clear(); }

  DeviceFaults faults;

 private:
  struct Unsafe {
    uint64_t offset = 0;
    std::string before;
  };
  struct File {
    std::string bytes;
    std::vector<Unsafe> unsafe;
  };
  std::map<uint64_t, File> files_;
};

}  // namespace skep::sim
