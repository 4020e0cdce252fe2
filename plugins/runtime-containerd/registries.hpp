// Asks a registry for the digest of a tag, checks a login there, and pushes images to it.
//
// containerd can do none of these, so the driver asks the registry itself. It asks the running
// containerd where the registries' settings are, so a lookup reaches the servers that a pull
// reaches. Each request has its own thread: a silent registry must not block the host's threads,
// which start containers.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "runtime-containerd/config.hpp"
#include "runtime-containerd/image_store.hpp"
#include "runtime-containerd/pending.hpp"
#include "runtime-containerd/registry_hosts.hpp"
#include "runtime-containerd/rpc.hpp"

namespace skep::containerd {

// Each method starts the runtime.h operation of the same name, and doesn't block. [any-thread]
class Registries {
 public:
  // All arguments must outlive this object. Its destructor waits for the requests: end them first.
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
  CallThreads threads_{kThreadsMax, "too many requests to registries are still unanswered"};
};

}  // namespace skep::containerd
