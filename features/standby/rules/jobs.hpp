// Decides which job a set needs next, and what that job consists of.
//
// A job *begins* with a write that gives the set's rows a new epoch, carries out a fixed list of actions,
// and *ends* with a write that is refused if another job has begun since. So the manager that runs a job may die or
// stall at any point, and the next job needs to know nothing about it.
//
//     check         the node marks the volumes, if it can send them; later, both nodes verify what they have
//     copy          take a snapshot, prepare the other node, transfer
//     switch_over   stop the tasks, prepare, seal, transfer, activate; the nodes then swap their roles
//     promote       activate; a person asks for this, or the set's fence is released
//     drop          a node removes its copy
//     release       the live volume loses its snapshots and its mark; only then is a retired copy known to be needless
//
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/standby/rules/orders.hpp"
#include "features/standby/rules/sets.hpp"

namespace skep::standby {

struct Action {
  enum class Kind : uint8_t { order, transfer, await_stop };
  Kind kind = Kind::order;
  model::NodeId node{};  // that gets the order, sends the transfer, or has the tasks
  Order order{};
  Transfer transfer{};  // goes to the job's other node
};

struct Job {
  model::StandbyChange begin;
  std::vector<Action> actions;
  // The write that ends it.
  model::StandbyChange end(model::StandbyFailure failure) const;
};

// The node that should get the set's next copy, or that the set should move to. Errors: conflict, which
// says why no node suits now.
Result<model::NodeId> choose_target(const store::View& view, const Set& set, model::WallTime now);
// The same as if the set's node were drained. Errors: also those of check_move().
Result<model::NodeId> choose_refuge(const store::View& view, const Set& set);

// The standby's node, if the set's own node shuts down and a switch is worth its wait. One that fails isn't repeated.
std::optional<model::NodeId> refuge_from_shutdown(const store::View& view, const Set& set);

// The promotion that needs no person, if it is due. It waits for no other job.
std::optional<Job> due_promotion(const store::View& view, const Set& set, model::WallTime now);
// The job that is due, if any. Requires: the caller runs no job of this set.
std::optional<Job> next_job(const store::View& view, const Set& set, model::WallTime now);
// The job that promotes the set's standby. Errors: conflict.
Result<Job> promotion(const store::View& view, const Set& set, model::WallTime now);

}  // namespace skep::standby
