// What must hold for each service, from one committed state to the next.
//
//   - It has the slots that its mode asks for, none with more than two wanted tasks, and no node
//     runs more of them than its limit. No task is told to run where another has its host port.
//   - A task that shares a local volume is placed where the other sharing tasks run, and have their
//     data.
//   - A task of a placement group without volumes is placed on a node that has another of its tasks.
//     At rest, all members that mount no volume are on one node.
//   - A job runs no more slots at a time than it may, and none again that has completed.
//   - A job that is scheduled for every minute starts a run in the first decision of each minute,
//     unless it is still running, and at no other time. So no minute starts two runs, and missed
//     minutes start one. Only a clock that goes back by over three hours makes minutes count again.
//   - An update begins no more slots at a time than its parallelism, and stops no more.
//   - It stays above its floor: all replicas serve with start-first, and all but the parallelism
//     with stop-first. This holds from the time that all serve, until a task dies, one of its nodes
//     is lost or the service is scaled. Faults of the managers are no excuse, nor is an image that
//     can't be pulled while the slot's old task serves.
//   - A task on a silent node keeps its grace period, and no longer. A drained node is left.
//   - No task of a new image gets a node before its dependency's current version has run.
//   - No more tasks have a canary's image than were asked for. A rebalance moves no task with a
//     volume.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <set>

#include "core/base/result.hpp"
#include "tests/sim/cluster/slots.hpp"

namespace skep::sim::cluster {

// Whether the node is down; false for null.
bool is_down(const store::Row<model::Node>& node);
// The settings for an update or for a rollback, whichever is the service's last.
model::UpdateConfig config_in_force(const model::Service& service, const model::ServiceSpec& spec);

// One committed decision, as it concerns one service.
struct Decision {
  const store::View& before;
  const store::View& after;
  const model::Service& service;  // a row of `after`
  model::WallTime time;
};

class ServiceChecks {
 public:
  // Call with every decision, in order. An error says what is wrong.
  Status check(const Decision& decision);

 private:
  Status check_floor(const Decision& decision, const Slots& slots);
  Status check_job(const Decision& decision, const Slots& slots);
  Status check_schedule(const Decision& decision, const Slots& slots);
  Status check_rollout(const Decision& decision, const Slots& slots);

  struct Floor {
    std::set<model::Slot> slots;
    uint64_t may_miss = 0;  // by the most lenient settings since all served
  };
  std::optional<Floor> floor_;  // nullopt: something else than an update has taken tasks
  std::set<std::pair<uint64_t, model::Slot>> completed_;  // of a job, with the run
  model::WallTime minute_began_;         // the time of the first decision in the latest minute
  std::set<int64_t> abandoned_minutes_;  // from which the clock went far back
  std::set<std::string> released_;       // images that no dependency holds back any more
};

// Whether the service's update is over, it is even, and each slot has exactly one task, which runs
// the current spec. For a job: whether it has completed as often as asked.
Status check_at_rest(const store::View& view, const model::Service& service);

}  // namespace skep::sim::cluster
