// Allocates and frees the addresses of tasks and plain containers, and service virtual IPs.
//
// An address is in use for exactly as long as a row lists it; the pools here are only an index. A task gets
// all its addresses or none, so tasks that wait for two networks don't block each other. It keeps
// them until it has terminated and its node has removed the interfaces. A service that leaves a
// network keeps its virtual IP until its last task there is gone.
//
// A claim on a full network waits in that network's queue and costs nothing until an address is
// freed. A freed address is not reused in the same decision: a large decision is committed in
// parts, and a new leader might inherit only the part with the new holder.
// A plain container is served first then, since it may be restarting with a chosen address. Its node
// withdraws the claim after a moment, because a user waits.
//
// The rules: docs/semantics.md#addresses
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <map>
#include <set>

#include "core/allocator/number_pool.hpp"
#include "core/planner/module.hpp"

namespace skep::planner {

// Any positive delay separates two decisions. This value also lets nodes learn of the first one.
inline constexpr model::Nanoseconds kAddressReuseDelay = std::chrono::milliseconds(100);

class Addresses final : public Module {
 public:
  std::string_view name() const override { return "addresses"; }
  void start(const store::View& view) override;
  void load_task(const store::View& view, const store::Row<model::Task>& task) override;
  void follow(const store::View& view, const store::RowChange& change) override;
  void decide(store::Draft& draft, model::WallTime now, Turn& turn) override;
  std::optional<model::WallTime> next_deadline() const override;

 private:
  using List = std::vector<model::NetworkAddress>;
  // A task's or a service's need of an address. Virtual IPs are served first, then low slots.
  struct Claim {
    explicit Claim(const model::Task& task) : slot(task.slot), id(task.id.bits) {}
    explicit Claim(model::ServiceId service) : id(service.bits) {}

    std::optional<model::Slot> slot;  // none: `id` is a service
    model::IdBits id;
    auto operator<=>(const Claim&) const = default;
  };
  struct Pool {
    allocator::NumberPool free;
    model::Ipv4 last;
    std::set<Claim> waiting;
    std::map<model::ServiceId, size_t> tasks;  // tasks with an address here, per service
    // The ended tasks that still have an address here, oldest first.
    std::map<model::NodeId, std::set<std::pair<model::WallTime, model::TaskId>>> ended;
    size_t ended_max = 0;  // for one worker, once the network is full
  };

  void follow_network(const store::Replaced<model::Network>& change);
  void follow_service(const store::Replaced<model::Service>& change);
  void follow_node(const store::Replaced<model::Node>& change);
  // Returns whether the task must be served.
  bool follow_task(const store::View& view, const store::Replaced<model::Task>& change);
  void follow_ended(const store::Replaced<model::Task>& change);
  void follow_holder(const List& before, const List& after);

  // Returns the networks that have got addresses back.
  std::set<model::NetworkId> reuse_freed(model::WallTime now);
  void take_back(store::Draft& draft, Turn& turn);
  void serve(store::Draft& draft, Claim claim);
  void serve_service(store::Draft& draft, model::Service service);
  void serve_task(store::Draft& draft, model::Task task);
  void serve_guests(store::Draft& draft, model::Node node);
  // Whether the network has a free address. If not, the claim is queued for one.
  bool available(model::NetworkId network, Claim claim);
  // Requires: available().
  model::NetworkAddress take(const store::View& view, model::NetworkId network);
  // Null for a network that was removed.
  Pool* pool_of(model::NetworkId network);

  std::map<model::NetworkId, Pool> pools_;
  DueSet<Claim> due_;
  std::set<std::pair<model::NetworkId, model::NodeId>> over_limit_;  // of Pool::ended_max
  std::set<model::NodeId> waiting_nodes_;  // with a guest that has no address
  std::set<model::NodeId> due_nodes_;      // those that are to be served
  std::map<Claim, model::NetworkId> waits_for_;
  std::set<model::NetworkId> moved_;                      // whose cursor is still to be written
  List freed_;                                            // since the last decide()
  std::deque<std::pair<model::WallTime, List>> delayed_;  // with the time they may be reused
};

}  // namespace skep::planner
