// Tracks unplaced tasks and decides when to retry them.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/placement.hpp"

#include <algorithm>
#include <utility>

#include "core/model/constraint.hpp"
#include "core/scheduler/scheduler.hpp"

namespace skep::planner {
namespace {

using model::Task;
using model::TaskState;

bool usable(const store::Row<model::Node>& node) {
  return node && node->status.state == model::NodeState::ready &&
         node->spec.availability == model::NodeAvailability::active;
}

bool waits_for_a_node(const Task& task) {
  return !task.node && task.status.state <= TaskState::pending && task.wanted();
}

// Whether this change may have freed capacity on the task's node.
bool frees_room(const Task& before, const store::Row<Task>& after) {
  if (!before.node) return false;
  const bool newly_unwanted = after && !after->wanted() && after->desired != before.desired;
  return !after || after->ended() || newly_unwanted || (after->outgoing && !before.outgoing);
}

}  // namespace

void Placement::reset(const store::View& view) {
  loads_.rebuild(view);
  unplaced_.clear();
  untried_.clear();
  counted_.clear();
  view.each_task([&](const store::Row<Task>& task) { follow_task({nullptr, task}); });
  retry_all_ = true;
}

void Placement::follow(const store::View& view, const store::RowChange& change) {
  const auto* task = std::get_if<store::Replaced<Task>>(&change);
  const bool counted = task != nullptr && task->after && counted_.erase(task->after) != 0;
  if (!counted) loads_.follow(view, change);
  if (task != nullptr) follow_task(*task);
  if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) follow_node(*node);
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    // Without ports its tasks no longer need a node with a balancer.
    const auto& [before, after] = *service;
    if (before && after && !before->ports.empty() && after->ports.empty()) retry_all_ = true;
  }
  if (const auto* cluster = std::get_if<store::Replaced<model::Cluster>>(&change)) {
    const auto& [before, after] = *cluster;
    if (before && after && before->spec.encrypt_networks != after->spec.encrypt_networks)
      retry_all_ = true;
  }
}

void Placement::follow_node(const store::Replaced<model::Node>& change) {
  const store::Row<model::Node>& before = change.before;
  const store::Row<model::Node>& after = change.after;
  if (!after) return;
  const bool changed = !before || before->description != after->description ||
                       before->public_key != after->public_key ||
                       before->status.away_until != after->status.away_until ||
                       model::constraint_values_differ(*before, *after);
  if (changed || usable(before) != usable(after)) retry_all_ = true;
}

void Placement::follow_task(const store::Replaced<Task>& change) {
  if (change.before) {
    if (frees_room(*change.before, change.after)) retry_all_ = true;
  }
  const bool waits = change.after && waits_for_a_node(*change.after);
  const bool waited = change.before && waits_for_a_node(*change.before);
  if (waits && waited && change.before->spec_version == change.after->spec_version &&
      change.before->addresses == change.after->addresses) {
    return;
  }
  if (waited) forget(*change.before);
  if (!waits) return;
  const model::SpecKey key{change.after->service, change.after->spec_version};
  unplaced_[key].emplace(change.after->slot, change.after->id);
  untried_.insert(key);
}

void Placement::forget(const Task& task) {
  const auto group = unplaced_.find({task.service, task.spec_version});
  if (group == unplaced_.end()) return;
  group->second.erase({task.slot, task.id});
  if (group->second.empty()) unplaced_.erase(group);
}

void Placement::decide(store::Draft& draft, model::WallTime now) {
  counted_.clear();
  std::set<model::SpecKey> due = std::exchange(untried_, {});
  if (std::exchange(retry_all_, false)) {
    for (const auto& [key, group] : unplaced_) due.insert(key);
  }
  // Pinned tasks go first, or tasks that could run anywhere might take their room.
  std::vector<model::SpecKey> order(due.begin(), due.end());
  std::ranges::stable_partition(order, [this](const model::SpecKey& key) {
    const auto group = unplaced_.find(key);
    return group != unplaced_.end() && !group->second.begin()->first.node.none();
  });
  for (const model::SpecKey& key : order) place(draft, key, now);
}

void Placement::place(store::Draft& draft, const model::SpecKey& key, model::WallTime now) {
  const auto group = unplaced_.find(key);
  if (group == unplaced_.end()) return;
  for (auto& task : scheduler::place_group(draft, loads_, group->second, now)) {
    counted_.insert(std::move(task));
  }
}

}  // namespace skep::planner
