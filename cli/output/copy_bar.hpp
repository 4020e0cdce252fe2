// A progress bar for a volume's bytes on standard error, if that is a terminal. The next output
// overwrites it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

#include "core/base/time.hpp"

namespace skep::cli {

class CopyBar {
 public:
  // If `total` is 0, only the number of bytes is shown.
  CopyBar(std::string name, uint64_t total) : name_(std::move(name)), total_(total) {}
  ~CopyBar();

  void operator()(uint64_t bytes);

 private:
  std::string name_;
  uint64_t total_;
  model::WallTime drawn_at_;
};

}  // namespace skep::cli
