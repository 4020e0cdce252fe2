// Transfers image data into and out of containerd, as for `docker load` and `docker save`.
// Implements skep.runtime.content/1, except for push (registries.hpp).
//
// Each transfer has its own thread, which copies between the caller's FIFO and containerd. Only a
// temporary containerd lease protects the new data until an image's name refers to it. So after a
// failure or a crash, containerd's garbage collector removes it all.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <mutex>
#include <string>

#include "runtime-containerd/config.hpp"
#include "runtime-containerd/image_store.hpp"
#include "runtime-containerd/leases.hpp"
#include "runtime-containerd/pending.hpp"

namespace skep::containerd {

// Each public method implements the runtime.h operation of the same name, and blocks. [any-thread]
class Transfers {
 public:
  // All arguments must outlive this object. Its destructor waits for the transfers: end them first.
  Transfers(Rpc& rpc, const Config& config, Leases& leases, ImageStore& store)
      : rpc_(rpc), config_(config), leases_(leases), store_(store) {}

  sdk::json stat(const sdk::json& request);
  sdk::json manifest(const sdk::json& request);
  sdk::json space();
  sdk::json read(const PendingCall& held);
  sdk::json write(const PendingCall& held);
  sdk::json tag(const PendingCall& held);
  sdk::json load(const PendingCall& held);
  sdk::json save(const PendingCall& held);

  // Runs one of the methods above on its own thread, and returns at once.
  void start(PendingCallPtr held, sdk::json (Transfers::*transfer)(const PendingCall&)) {
    threads_.run(held, [this, held, transfer] { return (this->*transfer)(*held); });
  }

 private:
  enum class Naming : uint8_t { if_absent, replace, replace_and_keep };
  void put_name(const std::string& name, const Blob& target, Naming naming);
  std::string image_folder();

  static constexpr size_t kThreadsMax = 64;

  Rpc& rpc_;
  const Config& config_;
  Leases& leases_;
  ImageStore& store_;
  std::mutex folder_mutex_;  // guards the next two members
  std::string folder_;
  std::chrono::steady_clock::time_point folder_expiry_;
  CallThreads threads_{kThreadsMax, "too many transfers of images are under way"};
};

}  // namespace skep::containerd
