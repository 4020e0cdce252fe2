// Implements ContainerAccess.
//
// A running container's files are what its process sees. A stopped one has no mounts, so a copy
// borrows its volumes, under a holder's id of its own: the container's hold is never touched. A task
// that has ended may have handed a disk over to another node, so such a volume stays unmounted.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>
#include <vector>

#include "daemon/agent/containers/container_access.hpp"
#include "daemon/agent/lifecycle/step.hpp"

namespace skep::agent {

class NodeAccess final : public ContainerAccess {
 public:
  explicit NodeAccess(NodeContext& node)
      : node_(node), files_(node.runtime.plugin(), node.options.fifo_folder()) {}

  asio::awaitable<Result<std::unique_ptr<ExecStreams>>> attach(std::string id,
                                                               WithInput input) override {
    return node_.attachments.attach(std::move(id), input);
  }
  asio::awaitable<Status> resize(std::string id, uint16_t rows, uint16_t columns) override {
    return node_.attachments.resize(std::move(id), rows, columns);
  }
  asio::awaitable<Status> copy(std::string id, FileCopy wanted) override;
  asio::awaitable<Result<int64_t>> size(std::string id) override {
    return node_.runtime.size(std::move(id));
  }

 private:
  asio::awaitable<Status> copy_as(std::string holder, std::string id, FileCopy wanted);
  asio::awaitable<Result<std::vector<drivers::ContainerMount>>> borrow_mounts(std::string holder,
                                                                              std::string id);
  asio::awaitable<void> give_back(std::string holder);

  NodeContext& node_;
  drivers::FilesDriver files_;
  async::Signal given_back_{node_.loop};
};

}  // namespace skep::agent
