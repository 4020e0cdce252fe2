// Implements StandaloneContainers: keeps a StandaloneContainer for each standalone container, and
// their names unique.
//
// A request is completed here before it is stored: its image becomes an id, and each anonymous
// volume gets a name. So nothing about a container depends on what a tag means later.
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
  // Creates the owner of a container, which does nothing yet. Add the stored containers before
  // begin().
  StandaloneContainer& add(StoredStandalone stored);
  // Call once, after the drivers' state is restored.
  void begin();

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
