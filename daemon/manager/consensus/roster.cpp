// Caches the managers' node ids, raft ids and addresses. refresh() reloads them from the store.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/manager/consensus/roster.hpp"

namespace skep::manager {

void Roster::refresh() {
  managers_.clear();
  nodes_.clear();
  peers_.clear();
  queue_.store().each_manager([&](const store::Row<model::Node>& node) {
    const raft::RaftId id{node->manager->raft_id};
    managers_.push_back({node->id, node->manager->address});
    nodes_[id] = node->id;
    if (node->id != self_) peers_[id] = managers_.back();
  });
}

model::NodeId Roster::node_of(raft::RaftId member) const {
  const auto found = nodes_.find(member);
  return found != nodes_.end() ? found->second : model::NodeId{};
}

model::NodeId Roster::leader() const {
  const raft::RaftId member = queue_.member().raft().leader();
  return member ? node_of(member) : model::NodeId{};
}

std::string Roster::leader_address() const {
  const auto found = peers_.find(queue_.member().raft().leader());
  return found != peers_.end() ? found->second.address : std::string();
}

}  // namespace skep::manager
