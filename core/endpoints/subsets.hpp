// Limits the backends per service in one node's balancer, by choosing a subset
// (docs/internals/networks.md#the-feed).
//
// A small service's subset is all its tasks. For a large service, it is the node's own tasks plus
// the serving tasks with the lowest *rank*, which is a hash of the node and task ids. So each task
// is chosen by about equally many nodes, and one task's change replaces at most one backend.
//
// While an update changes the ports, the subset may lack the old or the new tasks. A few of those
// are then added as *spares*, so that every port has a backend.
//
// A task that is pushed out of the subset stays as a draining backend if it may have connections.
// Apart from that, a subset depends only on the current tasks, and is the same after a restart.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <utility>

#include "core/endpoints/table.hpp"

namespace skep::endpoints {

// The limit on backends per service starts at kSubsetMax. It is halved until the network has at
// most kNetworkBackendsMax backends, but not below kSubsetMin. The node's own tasks and draining
// backends don't count.
inline constexpr size_t kSubsetMax = 1'024;
inline constexpr size_t kNetworkBackendsMax = 32'768;
inline constexpr size_t kSubsetMin = 8;

// The state of a task that was chosen as a backend of this node's balancer.
struct SubsetMember {
  bool displaced = false;  // it gets no new connections, even if it serves
  bool used = false;       // it may have connections
  bool spare = false;      // it serves only the ports that no regular member has
};
using Subset = std::map<model::TaskId, SubsetMember>;

// Hashes both ids into a sort key, by which the node `self` orders ids such as `other`. Each node
// thus gets its own pseudo-random order.
uint64_t rank_for(model::NodeId self, model::IdBits other);

class Subsets {
 public:
  // Notes which services have a changed task in `touched`, so that settle() chooses their backends
  // again. Call it with the result of each Table::apply(). Each changed task costs a few lookups.
  void follow(const Table& table, const std::vector<Entry>& touched, model::NodeId self);
  // Updates which tasks of each service this node uses as backends (the service's *subset*), and
  // returns the services whose backends may have changed. Changes to other tasks cause no work.
  std::set<model::ServiceId> settle(const Table& table);
  // The subset of the service's tasks that the last settle() chose as backends. Empty for a service
  // without tasks.
  const Subset& of(model::ServiceId service) const;

 private:
  enum Group : uint8_t { own, starting, idle, groups };
  using Ranked = std::set<std::pair<uint64_t, model::TaskId>>;
  struct Service {
    std::array<Ranked, groups> ranked;
    // The serving tasks of other nodes, by TaskEntry::own_ports. No set is empty.
    std::map<std::optional<std::vector<model::PortConfig>>, Ranked> serving;
    uint64_t rank_max = UINT64_MAX;  // of the last serving task that fits
    Subset subset;
  };

  // Updates the task's position in Service::ranked. Returns whether that may change the subset of
  // the service's tasks that this node's balancer uses as backends.
  bool place(const Table& table, const TaskEntry& task);
  // Adds the serving tasks of other nodes to `next`, and sets Service::rank_max.
  void choose_serving(Service& service, Subset& next) const;
  void choose(const Table& table, Service& service) const;

  model::NodeId self_;
  size_t limit_ = kSubsetMax;
  std::map<model::ServiceId, Service> services_;
  std::set<model::ServiceId> unsettled_;
};

}  // namespace skep::endpoints
