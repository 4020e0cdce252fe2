// Chooses the backends that one node's balancer gets of each service of a network (decision 0080).
//
// A service within the limit has all of its tasks. Of a larger one, the node takes its own tasks
// and the serving ones with the lowest ranks. A rank is a hash of node and task. So each task is
// chosen by about as many nodes as any other, and one task's change replaces at most one backend.
//
// A task that may have connections and is displaced by a better rank stays as a draining backend.
// That is the only memory here: the rest follows from the table, and is the same after a restart.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <utility>

#include "core/endpoints/table.hpp"

namespace skep::endpoints {

// A service's limit starts at kSubsetMax. It is halved until the network has at most
// kNetworkBackendsMax backends, but not below kSubsetMin. The node's own tasks and draining
// backends don't count.
inline constexpr size_t kSubsetMax = 1'024;
inline constexpr size_t kNetworkBackendsMax = 32'768;
inline constexpr size_t kSubsetMin = 8;

// A task that the balancer knows.
struct SubsetMember {
  bool displaced = false;  // it gets no new connections, even if it serves
  bool used = false;       // it may have connections
};
using Subset = std::map<model::TaskId, SubsetMember>;

// A hash that ranks `other` for the node `self`. The orders of different nodes are unrelated.
uint64_t rank_for(model::NodeId self, model::IdBits other);

class Subsets {
 public:
  // Call it with the result of each Table::apply(). Each task costs a few look-ups.
  void follow(const Table& table, const std::vector<Entry>& touched, model::NodeId self);
  // Brings the subsets up to date, and returns the services whose backends may differ now. A task
  // that is outside of its subset before and after causes no work.
  std::set<model::ServiceId> settle(const Table& table);
  // The service's subset as of the last settle(). Empty for a service without tasks.
  const Subset& of(model::ServiceId service) const;

 private:
  enum Group : uint8_t { own, serving, starting, idle, groups };
  struct Service {
    std::array<std::set<std::pair<uint64_t, model::TaskId>>, groups> ranked;
    uint64_t rank_max = UINT64_MAX;  // of the last serving task that fits
    Subset subset;
  };

  // Returns whether the task matters for its service's subset.
  bool place(const Table& table, const TaskEntry& task);
  void choose(const Table& table, Service& service) const;

  model::NodeId self_;
  size_t limit_ = kSubsetMax;
  std::map<model::ServiceId, Service> services_;
  std::set<model::ServiceId> unsettled_;
};

}  // namespace skep::endpoints
