// What is asked of a registry without a pull: the digest of a tag, and whether a login is right.
//
// containerd can do neither, so the driver asks the registry itself. It takes the place of the
// registries' settings from the running containerd, so a lookup reaches the servers that a pull
// reaches. Each request has its own thread: a silent registry must not hold the host's threads,
// which start containers.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <future>
#include <list>
#include <mutex>
#include <string>
#include <vector>

#include "runtime-containerd/config.hpp"
#include "runtime-containerd/pending.hpp"
#include "runtime-containerd/registry_hosts.hpp"
#include "runtime-containerd/rpc.hpp"

namespace skep::containerd {

// Each method starts the runtime.h operation of the same name, and doesn't block. [any-thread]
class Registries {
 public:
  // Both must outlive this object. Its destructor waits for the requests: end them first.
  Registries(Rpc& rpc, const Config& config) : rpc_(rpc), config_(config) {}

  void resolve(HeldPtr held);
  void login(HeldPtr held);

 private:
  void in_thread(HeldPtr held, std::function<sdk::json()> work);
  std::vector<RegistryHost> hosts_of(const std::string& registry);

  Rpc& rpc_;
  const Config& config_;
  std::mutex mutex_;
  std::list<std::future<void>> requests_;  // guarded by mutex_
};

}  // namespace skep::containerd
