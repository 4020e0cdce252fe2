// Creates this node's standalone containers, owns their objects, and keeps their names unique.
//
// Before a create request is stored, its image is resolved to an id, and each anonymous volume gets
// a name. So a container is unaffected if its tag later points to another image.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "daemon/agent/standalone/standalone_container.hpp"
#include "daemon/agent/standalone/standalone_containers.hpp"

namespace skep::agent {

class NodeStandaloneContainers final : public StandaloneContainers {
 public:
  // `node` must outlive this object.
  explicit NodeStandaloneContainers(NodeContext& node) : node_(node) {}
  // Creates the StandaloneContainer object for `stored`, without running it. At startup, add all
  // stored containers before begin().
  StandaloneContainer& add(StoredStandalone stored);
  // Starts managing the containers given to add(). Call once, after the drivers' state is restored.
  void begin();
  // Begins to stop all containers for the machine's shutdown. Returns how many haven't stopped yet.
  size_t interrupt();
  bool contains(const std::string& id) const { return owners_.contains(id); }

  asio::awaitable<Result<CreatedStandalone>> create(StandaloneRequest request) override;
  Result<StandaloneContainer*> owner(const std::string& id) override;
  Status rename(const std::string& id, std::string name) override;

 private:
  // Checks that the name is valid and unused. Returns it without the leading slash that Docker
  // allows.
  Result<std::string> free_name(std::string name) const;
  asio::awaitable<void> run(std::string id);
  asio::awaitable<void> flush_when_asked();

  NodeContext& node_;
  bool flush_due_ = false;
  async::Signal flush_asked_{node_.loop};
  std::map<std::string, std::unique_ptr<StandaloneContainer>> owners_;  // by id
};

}  // namespace skep::agent
