// What must hold in a cluster, whatever happens to it.
//
// The checks see each committed state beside the one before, and all that reaches an agent. They
// share no code with the planner: they restate docs/reference/semantics.md. This class has those about nodes:
//   - A healthy node is never declared down. A node is healthy unless a fault has hit the node
//     itself or its way to the leader, and no heartbeat of it has been answered since that fault
//     ended.
//   - A node gets the long grace period of a reboot only if it has been silent since an election
//     that followed a manager's shutdown.
//   - A node gets only its own tasks, and the specs and networks of those.
//   - It has a secret exactly while one of its tasks may still start or run with it.
//   - A node's assignments never go back in time.
//   - A wrong clock ends no wait: while managers run, the cluster's time jumps only by a committed
//     step.
// service_checks.hpp and storage.hpp have the others. The first failure ends the run.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "core/store/store.hpp"
#include "tests/sim/cluster/service_checks.hpp"
#include "tests/sim/cluster/tasks.hpp"

namespace skep::sim::cluster {

class Checks {
 public:
  // Taps the machines' connections.
  explicit Checks(Machines& machines);

  Storage& storage() { return storage_; }
  void fail(const std::string& what);
  const std::optional<std::string>& failure() const { return failure_; }

  // Call with each manager's store after every step. Checks the state if it is a new one.
  void observe(size_t host, const store::Store& store);
  // The newest committed state, and its raft index.
  const store::View& rows() const { return *rows_; }
  uint64_t index() const { return index_; }

  // The node may be declared down, until a heartbeat that it sends after `until` is answered.
  void excuse(size_t host, Time until);
  // Until `until`, a worker may be declared down if users have removed all other workers: the only
  // manager can't tell a cut of its own link from the death of its only worker.
  void excuse_last_worker(Time until) { last_worker_until_ = std::max(last_worker_until_, until); }
  bool excused(size_t host) const { return nodes_[host].excused_until.has_value(); }

  // Call when the manager on `host` starts. `managers` is their number.
  void note_manager_start(size_t host, size_t managers);
  // Call when a manager has begun to lead, after observe().
  void note_election();

  // Call with what a node's session hands to its agent.
  void follows(size_t host, std::set<endpoints::Topic> topics);
  void assigned(size_t host, const agent::AssignmentSet& set);

  // Whether the last write has the date of a clock that was ahead. Requires: the clocks are right.
  bool is_dated_ahead() const;
  // What the cluster or this node still has to do, or nullopt if it is at rest.
  std::optional<std::string> unfinished() const;
  std::optional<std::string> unfinished(size_t host, const Tasks& tasks) const;

 private:
  struct NodeRecord {
    std::optional<Time> excused_until;
    Time heard_at{};                 // when it sent the last heartbeat that was answered
    std::set<model::TaskId> placed;  // every task that a committed row ever put on the node
    std::map<model::TaskId, model::Task> held;
    std::set<model::TaskId> dropped;
    std::set<endpoints::Topic> topics;
    std::set<std::string> secrets;  // ids: sent, and not taken back
  };

  void note_changes(const store::View& after);
  void check_evictions(const store::View& after);
  void check_time(model::WallTime next);
  void check_item(size_t host, const std::string& payload);
  void check_secrets(size_t host, const agent::AssignmentSet& set);

  Machines& machines_;
  Storage storage_{machines_, [this](const std::string& what) { fail(what); }};
  std::vector<NodeRecord> nodes_;
  std::map<model::ServiceId, ServiceChecks> services_;
  std::shared_ptr<const store::View> rows_ = store::Store().snapshot();
  Time last_worker_until_{};
  // The managers that have applied no new entry since their start, with the last index at that time.
  std::map<size_t, uint64_t> restarted_;
  std::optional<Time> resumed_at_;  // the first commit since those managers were a majority
  std::optional<Time>
      elected_after_shutdown_at_;  // the last election while a manager was shut down
  Time committed_at_{};
  uint64_t index_ = 0;
  model::WallTime time_;                   // the leader's time, at the last entry
  std::set<model::WallTime> clock_steps_;  // the times of the entries that only move the clock
  std::optional<std::string> failure_;
};

}  // namespace skep::sim::cluster
