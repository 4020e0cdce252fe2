// Tracks unplaced tasks and decides when to retry them.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/placement.hpp"

#include <algorithm>
#include <utility>

#include "core/model/constraint.hpp"
#include "core/model/local_volumes.hpp"
#include "core/model/networks.hpp"
#include "core/model/rollout.hpp"
#include "core/scheduler/scheduler.hpp"
#include "core/update/match.hpp"

namespace skep::planner {
namespace {

using model::Task;
using model::TaskState;

bool waits_for_a_node(const Task& task) {
  return !task.node && task.status.state <= TaskState::pending && task.wanted();
}

// Whether this change may have freed capacity on the task's node.
bool frees_room(const Task& before, const store::Row<Task>& after) {
  if (!before.node) return false;
  const bool newly_unwanted = after && !after->wanted() && after->desired != before.desired;
  return !after || after->ended() || newly_unwanted || (after->outgoing && !before.outgoing);
}

// Leaves out the tasks that a dependency holds back, and gives them that reason. Also leaves out
// those that are about to adopt a newer spec: their own may never have been allowed to start.
store::TasksBySlot free_to_place(store::Draft& draft, const model::Service& service,
                                 store::TasksBySlot tasks) {
  update::Match match(draft, service);
  std::erase_if(tasks, [&](const auto& entry) {
    const store::Row<Task> task = draft.task(entry.second);
    if (!model::is_held(service, *task))
      return model::may_adopt_spec(service, *task) && match.outdated(*task);
    if (!model::has_addresses_for(*task, draft.spec_of(*task)->task)) return true;  // it says so
    Task held = *task;
    held.status.error = service.waits_for;
    draft.put(std::move(held));
    return true;
  });
  return tasks;
}

}  // namespace

void Placement::reset(const store::View& view) {
  loads_.rebuild(view);
  shared_ = scheduler::SharedVolumes(view);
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
  if (shared_.follow(view, change)) retry_all_ = true;
  if (task != nullptr) follow_task(*task);
  if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) follow_node(*node);
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    // Without ports its tasks no longer need a node with a balancer.
    const auto& [before, after] = *service;
    if (before && after && !before->ports.empty() && after->ports.empty()) retry_all_ = true;
    // Its labels and its number of replicas say how long a task waits for its home.
    if (before && after &&
        (before->spec_version != after->spec_version || before->waits_for != after->waits_for)) {
      for (auto group = unplaced_.lower_bound({after->id, 0});
           group != unplaced_.end() && group->first.service == after->id; ++group) {
        untried_.insert(group->first);
      }
    }
  }
  const auto* claim = std::get_if<store::Replaced<model::VolumeClaim>>(&change);
  if (claim && claim->before) retry_all_ = true;
  const auto* hold = std::get_if<store::Replaced<model::VolumeHold>>(&change);
  if ((hold && !hold->after) ||
      std::holds_alternative<store::Replaced<model::ClusterVolume>>(change))
    retry_all_ = true;
  if (const auto* cluster = std::get_if<store::Replaced<model::Cluster>>(&change)) {
    const auto& [before, after] = *cluster;
    if (before && after &&
        (before->spec.encrypt_networks != after->spec.encrypt_networks ||
         before->feature_level != after->feature_level))
      retry_all_ = true;
  }
}

void Placement::follow_node(const store::Replaced<model::Node>& change) {
  const store::Row<model::Node>& before = change.before;
  const store::Row<model::Node>& after = change.after;
  const bool changed = !before || !after || before->description != after->description ||
                       before->public_key != after->public_key || before->status != after->status ||
                       before->spec.availability != after->spec.availability ||
                       model::constraint_values_differ(*before, *after);
  if (changed) retry_all_ = true;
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
  if (std::exchange(retry_all_, false) || (retry_at_ && *retry_at_ <= now)) {
    retry_at_.reset();
    for (const auto& [key, group] : unplaced_) due.insert(key);
  }
  // Pinned tasks and those with local volumes go first, or others might take their room.
  std::vector<model::SpecKey> order(due.begin(), due.end());
  std::ranges::stable_partition(order, [&](const model::SpecKey& key) {
    const auto group = unplaced_.find(key);
    return group != unplaced_.end() &&
           (!group->second.begin()->first.node.none() ||
            std::ranges::any_of(draft.spec(key)->task.container.mounts, &model::may_be_local));
  });
  for (const model::SpecKey& key : order) place(draft, key, now);
}

void Placement::place(store::Draft& draft, const model::SpecKey& key, model::WallTime now) {
  const auto group = unplaced_.find(key);
  const store::Row<model::Service> service = draft.service(key.service);
  if (group == unplaced_.end() || !service) return;
  scheduler::Placed placed = scheduler::place_group(
      draft, loads_, shared_, free_to_place(draft, *service, group->second), now);
  for (auto& task : placed.changed) counted_.insert(std::move(task));
  if (placed.retry_at && (!retry_at_ || placed.retry_at < *retry_at_)) retry_at_ = placed.retry_at;
}

}  // namespace skep::planner
