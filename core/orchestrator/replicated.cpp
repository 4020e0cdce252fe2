// Reconciles the slots and tasks of one service.
// SPDX-License-Identifier: Apache-2.0
#include "core/orchestrator/replicated.hpp"

#include <algorithm>
#include <map>

#include "core/orchestrator/restart.hpp"

namespace skep::orchestrator {
namespace {

using model::Task;
using model::TaskState;
using Tasks = std::vector<store::Row<Task>>;

// Excludes tasks that are marked for removal.
std::map<uint64_t, Tasks> slots_of(const store::Draft& draft, model::ServiceId id) {
  std::map<uint64_t, Tasks> slots;
  draft.each_task_of_service(id, [&](const store::Row<Task>& task) {
    if (task->desired != TaskState::remove) slots[task->slot.number].push_back(task);
  });
  return slots;
}

// True if the slot has a wanted task or has terminated permanently.
bool present(const store::Draft& draft, const Tasks& slot, model::WallTime now) {
  if (std::any_of(slot.begin(), slot.end(), [](const auto& t) { return t->wanted(); })) return true;
  return !may_restart(draft, newest(slot), now);
}

// Decides which slots to keep when there are too many. Prefers running slots, then the first
// replicas on each node, then low numbers.
struct Rank {
  uint64_t slot = 0;
  bool running = false;
  model::NodeId node;  // none: several tasks or not placed
  size_t nth_on_node = 0;
};

std::vector<uint64_t> slots_to_drop(const store::View& view, const std::map<uint64_t, Tasks>& slots,
                                    size_t keep) {
  std::vector<Rank> ranks;
  for (const auto& [number, slot] : slots) {
    Rank rank{number};
    size_t live = 0;
    for (const store::Row<Task>& task : slot) {
      if (!task->wanted()) continue;
      ++live;
      rank.node = task->node;
      const store::Row<model::Node> node = view.node(task->node);
      rank.running = rank.running || (task->status.state == TaskState::running && node &&
                                      node->status.state != model::NodeState::down);
    }
    if (live > 1) rank.node = {};
    ranks.push_back(rank);
  }
  std::stable_sort(ranks.begin(), ranks.end(),
                   [](const Rank& a, const Rank& b) { return a.running > b.running; });
  std::map<model::NodeId, size_t> copies;
  for (Rank& rank : ranks) {
    rank.nth_on_node = rank.node ? copies[rank.node]++ : ranks.size();
  }
  std::stable_sort(ranks.begin(), ranks.end(), [](const Rank& a, const Rank& b) {
    return std::pair(!a.running, a.nth_on_node) < std::pair(!b.running, b.nth_on_node);
  });
  std::vector<uint64_t> drop;
  for (size_t i = keep; i < ranks.size(); ++i) drop.push_back(ranks[i].slot);
  return drop;
}

void remove_all(store::Draft& draft, model::ServiceId id) {
  Tasks tasks;
  draft.each_task_of_service(id, [&](const store::Row<Task>& task) { tasks.push_back(task); });
  for (const store::Row<Task>& task : tasks) remove_task(draft, *task);
}

}  // namespace

void remove_task(store::Draft& draft, const Task& task) {
  if (may_erase(draft, task)) {
    draft.erase(task.id);
    return;
  }
  Task leaving = task;
  leaving.desired = TaskState::remove;
  leaving.start_at = {};
  leaving.start_after = {};
  draft.put(leaving);
}

void reconcile(store::Draft& draft, model::ServiceId id, model::WallTime now,
               model::IdSource& ids) {
  const store::Row<model::Service> service = draft.service(id);
  if (!service) return remove_all(draft, id);
  const store::Row<model::ServiceSpec> spec = draft.spec_of(*service);
  SKEP_ASSERT(spec != nullptr, "a service's present spec is in the store as long as the service");

  std::map<uint64_t, Tasks> slots = slots_of(draft, id);
  std::erase_if(slots, [&](const auto& entry) { return !present(draft, entry.second, now); });

  const uint64_t replicas = std::get<model::Replicated>(spec->mode).replicas;
  if (slots.size() > replicas) {
    for (const uint64_t number : slots_to_drop(draft, slots, replicas)) {
      for (const store::Row<Task>& task : slots[number]) remove_task(draft, *task);
    }
    return;
  }
  uint64_t number = 1;
  for (uint64_t missing = replicas - slots.size(); missing > 0; ++number) {
    if (slots.count(number) != 0) continue;
    Task task = make_task(*service, number, model::TaskId{ids.next()}, now);
    draft.each_task_of_slot(id, number, [&](const store::Row<Task>& before) {
      if (!presumed_stopped(draft, *before)) wait_for(&task, *before, now);
    });
    draft.put(std::move(task));
    --missing;
  }
}

}  // namespace skep::orchestrator
