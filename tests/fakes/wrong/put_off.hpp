// Work that a mistake acknowledges but defers to the next call. A driver killed at any point in
// between loses it, so tests don't depend on timing.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <mutex>
#include <utility>

namespace wrong_driver {

// [any thread]
class PutOff {
 public:
  // Holds one piece of work. Requires: the previous one has run.
  void put(std::function<void()> work) {
    const std::scoped_lock lock(lock_);
    work_ = std::move(work);
  }
  void catch_up() {
    const std::scoped_lock lock(lock_);
    if (const std::function<void()> work = std::exchange(work_, nullptr)) work();
  }

 private:
  std::mutex lock_;
  std::function<void()> work_;
};

}  // namespace wrong_driver
