// Tracks the calls into a driver that haven't returned yet, and which of them it has completed.
//
// When a driver's function returns, the plugin host must know whether the driver has already called
// complete(), possibly on another thread. A locked map would cost more than the rest of the call,
// so there are 64 atomic slots. Each holds a call's id (`number`), with the top bit set once it is
// completed. A call takes the slot that its id maps to, or one of the next three. If all are taken,
// it goes to a locked overflow list, which is then searched too. Ids are sequential, so that is
// rare.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <vector>

namespace skep::host {

// Tracks the calls into a driver whose function hasn't returned yet. `number` is a call's unique
// id, from 1 to 2^63 - 1. [any-thread]
class CallsInside {
 public:
  void enter(uint64_t number) {
    for (size_t step = 0; step < kSteps; ++step) {
      uint64_t empty = 0;
      if (slot(number, step).compare_exchange_strong(empty, number, std::memory_order_acq_rel)) {
        return;
      }
    }
    const std::lock_guard lock(mutex_);
    crowd_.push_back(number);
    crowded_.store(crowd_.size(), std::memory_order_release);
  }

  // Marks the call as completed. Does nothing unless it is between enter() and leave().
  void completed(uint64_t number) {
    for (size_t step = 0; step < kSteps; ++step) {
      uint64_t expected = number;
      std::atomic<uint64_t>& place = slot(number, step);
      if (place.load(std::memory_order_acquire) == number &&
          place.compare_exchange_strong(expected, number | kDone, std::memory_order_acq_rel)) {
        return;
      }
    }
    if (crowded_.load(std::memory_order_acquire) == 0) return;
    const std::lock_guard lock(mutex_);
    const auto found = std::find(crowd_.begin(), crowd_.end(), number);
    if (found != crowd_.end()) *found |= kDone;
  }

  // Call when the driver's function returns. Forgets the call, and returns whether the driver has
  // already called complete() for it. Requires an earlier enter(number).
  bool leave(uint64_t number) {
    for (size_t step = 0; step < kSteps; ++step) {
      std::atomic<uint64_t>& place = slot(number, step);
      if ((place.load(std::memory_order_acquire) & ~kDone) != number) continue;
      return (place.exchange(0, std::memory_order_acq_rel) & kDone) != 0;
    }
    const std::lock_guard lock(mutex_);
    const auto found = std::find_if(crowd_.begin(), crowd_.end(), [number](uint64_t entry) {
      return (entry & ~kDone) == number;
    });
    const bool was_done = found != crowd_.end() && (*found & kDone) != 0;
    if (found != crowd_.end()) crowd_.erase(found);
    crowded_.store(crowd_.size(), std::memory_order_release);
    return was_done;
  }

 private:
  static constexpr uint64_t kDone = uint64_t{1} << 63;
  static constexpr size_t kSlots = 64;
  static constexpr size_t kSteps = 4;

  std::atomic<uint64_t>& slot(uint64_t number, size_t step) {
    return slots_[(number + step) % kSlots];
  }

  std::array<std::atomic<uint64_t>, kSlots> slots_{};
  std::atomic<size_t> crowded_{0};  // entries of crowd_
  std::mutex mutex_;
  std::vector<uint64_t> crowd_;
};

}  // namespace skep::host
