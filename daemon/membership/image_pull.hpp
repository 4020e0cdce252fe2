// Pulls a stored image from the managers into this node's container runtime.
//
// Before each pull, the node asks the leader whether the managers store that image. The blobs come
// from any manager, straight into the runtime, which checks their digests. No local registry port
// is opened, so the node's users can't read them. A node downloads one image at a time: it is
// allowed only a few connections, and a layer that two images share then travels once.
//
// Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/rules/image_reference.hpp"
#include "daemon/base/async/name_locks.hpp"
#include "daemon/image_store/image_download.hpp"
#include "daemon/membership/node_session.hpp"

namespace skep::membership {

class ImagePull {
 public:
  // The references must outlive this object.
  ImagePull(asio::any_io_executor loop, const State& state, const AddressBook& addresses,
            TaskHost& host, NodeSession& session)
      : state_(state),
        addresses_(addresses),
        host_(host),
        session_(session),
        locks_(std::move(loop)) {}

  // Pulls the image if the managers store it and this node may read it (agent::PullFromManagers).
  asio::awaitable<Result<agent::StoredByManagers>> pull(model::ImageReference name,
                                                        agent::OnPullProgress progress);
  // Begins to read any stored image (OpenDownload).
  Result<image_store::ImageDownload> open(model::StoredImage image) const;

 private:
  asio::awaitable<Status> download(model::StoredImage image, model::PlatformManifest platform,
                                   agent::OnPullProgress progress);
  // The managers' addresses, in an order that differs between nodes to spread the download load.
  std::vector<std::string> sources() const;

  const State& state_;
  const AddressBook& addresses_;
  TaskHost& host_;
  NodeSession& session_;
  async::NameLocks locks_;
  transport::SharedTimeouts timeouts_;
};

}  // namespace skep::membership
