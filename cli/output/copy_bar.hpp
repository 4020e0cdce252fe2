// A progress bar for a transfer on standard error, if that is a terminal. It appears after half a second, and the
// next output overwrites it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

#include "core/base/time.hpp"

namespace skep::cli {

class CopyBar {
 public:
  // If `total` is 0, only the number of bytes is shown.
  CopyBar(std::string name, uint64_t total);
  ~CopyBar();

  void operator()(uint64_t bytes);

 private:
  std::string name_;
  uint64_t total_;
  model::WallTime due_at_;
  bool is_shown_ = false;
};

}  // namespace skep::cli
