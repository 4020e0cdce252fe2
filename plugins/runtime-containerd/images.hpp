// The node's images: skep.runtime.images/1. containerd's CRI plugin does the pulling: it resolves
// mirrors, checks digests and unpacks. It replies only once, so progress comes from watching the
// content store's active writes. CRI stores an image under three names (tag, digest, id); this
// class presents them as one image. For one exception to CRI, see transfer_pull.hpp.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "runtime-containerd/image_store.hpp"
#include "runtime-containerd/leases.hpp"
#include "runtime-containerd/pending.hpp"
#include "runtime-containerd/rpc.hpp"

namespace skep::containerd {

// Manages the node's images. Each method implements the runtime.h operation of the same name.
// Methods that block must run on the plugin host's threads.
class Images {
 public:
  Images(Rpc& rpc, const Config& config, Leases& leases, ImageStore& store)
      : rpc_(rpc), config_(config), leases_(leases), store_(store) {}

  void pull(PendingCallPtr held);
  sdk::json inspect(const sdk::json& request);
  sdk::json list();
  sdk::json remove(const sdk::json& request);
  // Whether containerd's CRI plugin is enabled. Assumes so if containerd is unreachable. Blocks.
  bool cri_answers();

 private:
  struct Record {
    std::string name;
    std::string target;  // digest of manifest or index
  };
  struct Known {
    ImageFactsPtr facts;
    std::vector<Record> records;
    bool kept = false;
  };
  struct Progress;

  std::vector<Known> all();
  Known find(const std::string& reference);
  static sdk::json describe(const Known& known);
  void poll(std::shared_ptr<Progress> progress);
  sdk::json pull_under(const std::string& lease, const std::string& reference,
                       std::shared_ptr<Progress> progress);
  RpcStatus pull_by_cri(PendingCall& held, const std::string& reference,
                        const CallOptions& options);

  static constexpr size_t kThreadsMax = 1024;  // one for each pull

  Rpc& rpc_;
  const Config& config_;
  Leases& leases_;
  ImageStore& store_;
  // Declared last, because its threads use the members above.
  CallThreads threads_{kThreadsMax, "too many pulls are under way"};
};

}  // namespace skep::containerd
