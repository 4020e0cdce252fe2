// Talks to image registries: resolves a tag to its digest, checks a login, and pushes images.
//
// containerd's API offers none of these, so the driver contacts the registry directly. It uses
// containerd's registry settings, so it reaches the same servers as a pull. Each request has its
// own thread: a hung registry must not block the plugin host's threads, which start containers.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "runtime-containerd/config.hpp"
#include "runtime-containerd/image_store.hpp"
#include "runtime-containerd/pending.hpp"
#include "runtime-containerd/registry_client.hpp"
#include "runtime-containerd/registry_hosts.hpp"
#include "runtime-containerd/rpc.hpp"

namespace skep::containerd {

// Each method starts the runtime.h operation of the same name, and doesn't block. [any-thread]
class Registries {
 public:
  // All arguments must outlive this object. The destructor blocks until all registry requests have
  // finished, so cancel the pending calls before destroying it.
  Registries(Rpc& rpc, const Config& config, ImageStore& store)
      : rpc_(rpc), config_(config), store_(store) {}

  void resolve(PendingCallPtr held);
  void login(PendingCallPtr held);
  void push(PendingCallPtr held);

 private:
  static constexpr size_t kThreadsMax = 64;

  std::vector<RegistryHost> own_hosts_of(const std::string& registry);
  std::vector<RegistryHost> hosts_of(const std::string& registry);

  Rpc& rpc_;
  const Config& config_;
  ImageStore& store_;
  Manifests manifests_;
  CallThreads threads_{kThreadsMax, "too many requests to registries are still unanswered"};
};

}  // namespace skep::containerd
