// Tracks unplaced tasks and decides when to retry them.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/placement.hpp"

#include <algorithm>
#include <utility>

#include "core/model/constraint.hpp"
#include "core/model/local_volumes.hpp"
#include "core/model/modes.hpp"
#include "core/model/networks.hpp"
#include "core/model/rollout.hpp"
#include "core/scheduler/scheduler.hpp"
#include "core/store/volumes.hpp"
#include "core/update/match.hpp"

namespace skep::planner {
namespace {

using model::Task;
using model::TaskState;

// The tasks that each retry looks at, so that their reasons are current.
constexpr size_t kTasksRetriedMin = 100;
// With more freed nodes than this, a retry is no dearer than testing each.
constexpr size_t kFreedNodesMax = 64;
// With more groups than this, their retries would use up the allowance of new tasks.
constexpr size_t kUrgentRetriesMax = 16;

// One that lacks its addresses has its reason from addresses.cpp.
bool waits_for_a_node(const store::View& view, const store::Row<Task>& task) {
  return task && !task->node && task->status.state <= TaskState::pending && task->wanted() &&
         model::has_addresses_for(*task, view.spec_of(*task)->task);
}

// Whether this change may have freed capacity on the task's node.
bool frees_room(const Task& before, const store::Row<Task>& after) {
  if (!before.node) return false;
  const bool newly_unwanted = after && !after->wanted() && after->desired != before.desired;
  return !after || after->ended() || newly_unwanted || (after->outgoing && !before.outgoing);
}

// Leaves out the tasks that a dependency holds back, and gives them that reason. Also leaves out
// those that are about to adopt a newer spec: their own may never have been allowed to start.
std::vector<store::Row<Task>> free_to_place(store::Draft& draft, const model::Service& service,
                                            const store::TasksBySlot& batch) {
  update::Match match(draft, service);
  std::vector<store::Row<Task>> tasks;
  for (const auto& [slot, id] : batch) {
    store::Row<Task> task = draft.task(id);
    if (task->node || !model::of_current_run(service, *task)) continue;
    if (model::is_held(service, *task)) {
      Task held = *task;
      held.status.error = service.waits_for;
      draft.put(std::move(held));
    } else if (!model::may_adopt_spec(service, *task) || !match.outdated(*task)) {
      tasks.push_back(std::move(task));
    }
  }
  return tasks;
}

}  // namespace

void Placement::start(const store::View& view) {
  view.each_node([&](const auto& node) {
    follow(view, store::Replaced<model::Node>{nullptr, node});
  });
  view.each_service([&](const auto& service) {
    follow(view, store::Replaced<model::Service>{nullptr, service});
  });
}

void Placement::load_claim(const store::View& view, const store::Row<model::VolumeClaim>& claim) {
  follow(view, store::Replaced<model::VolumeClaim>{nullptr, claim});
}

void Placement::load_task(const store::View& view, const store::Row<Task>& task) {
  follow(view, store::Replaced<Task>{nullptr, task});
}

void Placement::follow(const store::View& view, const store::RowChange& change) {
  const auto* task = std::get_if<store::Replaced<Task>>(&change);
  if (task != nullptr && !counted_.empty() && counted_.front() == task->after) {
    counted_.pop_front();
  } else {
    indexes_.loads.follow(view, change);
  }
  if (indexes_.shared.follow(view, change)) retry_all_ = true;
  if (task != nullptr) follow_task(view, *task);
  if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) follow_node(*node);
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    // Without ports its tasks no longer need a node with a balancer.
    const auto& [before, after] = *service;
    if (before && after && !before->ports.empty() && after->ports.empty()) retry_all_ = true;
    // Its labels and its number of replicas say how long a task waits for its home.
    if (before && after &&
        (before->spec_version != after->spec_version || before->waits_for != after->waits_for)) {
      for (auto group = groups_.lower_bound({after->id, 0});
           group != groups_.end() && group->first.service == after->id; ++group) {
        group->second.full = false;
        retry(group->first, group->second);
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
    if (before && after && before->spec.encrypt_networks != after->spec.encrypt_networks)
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

void Placement::follow_task(const store::View& view, const store::Replaced<Task>& change) {
  const auto& [before, after] = change;
  if (before && frees_room(*before, after)) freed_.insert(before->node);
  const bool waited = waits_for_a_node(view, before);
  const bool waits = waits_for_a_node(view, after);
  if (waited && waits && before->spec_version == after->spec_version) return;
  if (waited) {
    const auto group = groups_.find({before->service, before->spec_version});
    group->second.tasks.erase({before->slot, before->id});
    group->second.untried.erase({before->slot, before->id});
    if (group->second.tasks.empty()) groups_.erase(group);
  }
  if (!waits) return;
  const model::SpecKey key{after->service, after->spec_version};
  Group& group = groups_[key];
  if (group.tasks.empty()) {
    const std::vector<model::Mount>& mounts = view.spec(key)->task.container.mounts;
    group.goes_anywhere = !after->slot.node && std::ranges::none_of(mounts, &model::may_be_local) &&
                          store::slot_volumes(view, *after).empty();
    group.has_volumes = std::ranges::any_of(mounts, &model::Mount::is_volume);
  }
  group.tasks.emplace_hint(group.tasks.end(), after->slot, after->id);
  group.untried.emplace_hint(group.untried.end(), after->slot, after->id);
  due_.insert({group.goes_anywhere, key});
}

void Placement::retry(const model::SpecKey& key, Group& group) {
  group.retry = true;
  if (group.goes_anywhere && groups_.size() > kUrgentRetriesMax) due_.defer({true, key});
  due_.insert({group.goes_anywhere, key});
}

void Placement::offer_freed_nodes(const model::SpecKey& key, Group& group) {
  if (!group.wants_room) return;
  if (group.tasks.begin()->first.node && !group.has_volumes) {  // each is pinned to its slot's node
    for (const model::NodeId node : freed_)
      group.untried.insert(group.tasks.lower_bound({node, {}}),
                           group.tasks.upper_bound({node, store::kAfterAllTasks}));
    return due_.insert({group.goes_anywhere, key});
  }
  if (!group.full || group.freed.size() + freed_.size() > kFreedNodesMax) return retry(key, group);
  group.freed.insert(freed_.begin(), freed_.end());
  due_.insert({group.goes_anywhere, key});
}

void Placement::decide(store::Draft& draft, model::WallTime now, Turn& turn) {
  SKEP_ASSERT(counted_.empty(), "every row that the scheduler put was in the journal");
  if (std::exchange(retry_all_, false) || (retry_at_ && *retry_at_ <= now)) {
    retry_at_.reset();
    for (auto& [key, group] : groups_) retry(key, group);
  } else if (!freed_.empty()) {
    for (auto& [key, group] : groups_) offer_freed_nodes(key, group);
  }
  freed_.clear();
  due_.work_off(draft, turn, [&](const auto& key, store::Budget& budget) {
    return place(draft, key.second, now, budget);
  });
}

store::TasksBySlot Placement::Group::take_batch(size_t count) {
  if (!retry_from && std::exchange(retry, false)) retry_from.emplace();
  store::TasksBySlot batch;
  while (!untried.empty() && batch.size() < count)
    batch.insert(batch.end(), untried.extract(untried.begin()));
  if (!retry_from) return batch;
  auto next = tasks.lower_bound(*retry_from);
  if (full) count = std::min(count, kTasksRetriedMin);
  for (; next != tasks.end() && count > 0; --count) batch.insert(*next++);
  retry_from = next == tasks.end() ? std::nullopt : std::optional(*next);
  return batch;
}

bool Placement::place(store::Draft& draft, const model::SpecKey& key, model::WallTime now,
                      store::Budget& budget) {
  const auto found = groups_.find(key);
  const store::Row<model::Service> service = draft.service(key.service);
  if (found == groups_.end() || !service) return true;
  Group& group = found->second;
  const std::set<model::NodeId> freed = std::exchange(group.freed, {});
  if (!freed.empty() && scheduler::may_fit(draft, indexes_.loads, key, freed)) group.retry = true;

  budget.set_weight(draft.weight(key));
  const store::TasksBySlot batch = group.take_batch(budget.writes_left());
  if (!batch.empty()) {
    scheduler::Placed placed =
        scheduler::place_group(draft, indexes_, free_to_place(draft, *service, batch), now, budget);
    budget.charge(batch.size() - placed.changed.size());
    std::ranges::move(placed.changed, std::back_inserter(counted_));
    if (placed.retry_at && (!retry_at_ || placed.retry_at < *retry_at_))
      retry_at_ = placed.retry_at;
    group.untried.merge(placed.skipped);
    group.wants_room |= placed.wants_room;
    group.full = placed.full;
    if (group.full) group.retry_from.reset();
  }
  return group.untried.empty() && !group.retry && !group.retry_from;
}

}  // namespace skep::planner
