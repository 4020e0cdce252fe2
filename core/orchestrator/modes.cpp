// Derives the state of each slot, and chooses the slots that a replicated service or job fills or
// removes.
// SPDX-License-Identifier: Apache-2.0
#include "core/orchestrator/modes.hpp"

#include <algorithm>
#include <unordered_map>

#include "core/data/where.hpp"
#include "core/orchestrator/restart.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"
#include "core/store/volumes.hpp"

namespace skep::orchestrator {
namespace {

using model::Slot;
using model::Task;
using model::TaskState;

SlotState state_of(const store::View& view, const model::Service& service,
                   const std::vector<store::Row<Task>>& tasks, model::WallTime now) {
  const auto any = [&](auto test) {
    return std::ranges::any_of(tasks, [&](const store::Row<Task>& task) { return test(*task); });
  };
  if (service.job && any([](const Task& t) { return t.status.state == TaskState::complete; })) {
    return SlotState::completed;
  }
  if (any([](const Task& t) { return t.wanted(); })) return SlotState::active;
  if (any([&](const Task& t) { return awaits_last_report(view, t) && !presumed_stopped(view, t); }))
    return SlotState::active;
  // A global service's task that was told to stop runs again when its node is back, whatever the
  // restart policy. A job's task doesn't, because its work may not be safe to begin twice.
  const Task& last = newest(tasks);
  if (!service.job && was_interrupted(last)) return SlotState::vacant;
  if (any([](const Task& t) { return t.gave_up; })) return SlotState::given_up;
  return may_restart(view, last, now) ? SlotState::vacant : SlotState::given_up;
}

bool has_claim(const store::View& view, const Task& task) {
  return std::ranges::any_of(data::slot_volumes(view, task), [&](const auto& volume) {
    return view.get(model::claim_id(task, volume)) != nullptr;
  });
}

}  // namespace

SlotRows read_slot(const store::View& view, const model::Service& service, Slot slot,
                   model::WallTime now) {
  SlotRows rows;
  view.each_task_of_slot(service.id, slot, [&](const store::Row<Task>& task) {
    if (task->desired != TaskState::remove && model::of_current_run(service, *task))
      rows.tasks.push_back(task);
  });
  if (!rows.tasks.empty()) rows.state = state_of(view, service, rows.tasks, now);
  return rows;
}

Slots slots_of(const store::View& view, const model::Service& service, model::WallTime now) {
  Slots slots;
  for (std::optional<Slot> slot; (slot = view.next_slot(service.id, slot));) {
    SlotRows rows = read_slot(view, service, *slot, now);
    if (!rows.tasks.empty()) slots.emplace_hint(slots.end(), *slot, std::move(rows));
  }
  return slots;
}

void Census::record(const store::View& view, Slot slot, const SlotRows& rows) {
  Entry& entry = slots_.try_emplace(slots_.end(), slot)->second;
  active_ -= entry.active;
  given_up_.erase(slot);
  if (rows.state == SlotState::vacant) {
    slots_.erase(slot);
    first_vacant_ = std::min(first_vacant_, slot.number);
    return;
  }
  entry = {.active = rows.state == SlotState::active};
  active_ += entry.active;
  if (rows.state == SlotState::given_up) given_up_.insert(slot);
  size_t wanted = 0;
  for (const store::Row<Task>& task : rows.tasks) {
    has_data_ = has_data_ || has_claim(view, *task);
    if (!task->wanted()) continue;
    entry.node = ++wanted == 1 ? task->node : model::NodeId();
    entry.running |=
        task->status.state == TaskState::running && !store::is_silent(view, task->node);
  }
}

std::optional<Slot> Census::next_to_fill(const model::Mode& mode) {
  const auto* job = std::get_if<model::ReplicatedJob>(&mode);
  const auto* service = std::get_if<model::Replicated>(&mode);
  const bool wants_more = job ? size() < job->total_completions &&
                                    (job->max_concurrent == 0 || active_ < job->max_concurrent)
                              : service && size() < service->replicas;
  if (!wants_more) return std::nullopt;
  if (service && first_vacant_ == 0) first_vacant_ = 1;
  for (auto it = slots_.lower_bound(first_vacant_);
       it != slots_.end() && it->first.number == first_vacant_; ++it)
    ++first_vacant_;
  return first_vacant_;
}

std::optional<Slot> Census::next_to_remove(const model::Mode& mode) {
  const auto* service = std::get_if<model::Replicated>(&mode);
  if (!service || size() <= service->replicas) return std::nullopt;
  // If the service has local volumes, remove the slot with the highest number. Scaling up and back
  // down then keeps the original slots, and thus their data.
  if (has_data_ || service->replicas == 0) return slots_.rbegin()->first;
  if (excess_.empty()) choose_excess(service->replicas);
  const Slot slot = excess_.back();
  excess_.pop_back();
  return slot;
}

// Puts all but `keep` slots into excess_. It prefers to keep running slots, then an even spread
// over the nodes, then low slot numbers.
void Census::choose_excess(size_t keep) {
  std::vector<std::tuple<bool, size_t, uint64_t>> ranks;
  std::unordered_map<model::NodeId, size_t> copies;
  for (const bool running : {true, false}) {
    for (const auto& [slot, entry] : slots_) {
      if (entry.running == running)
        ranks.emplace_back(!running, entry.node ? copies[entry.node]++ : size(), slot.number);
    }
  }
  std::ranges::sort(ranks);
  for (size_t i = keep; i < ranks.size(); ++i) excess_.emplace_back(std::get<2>(ranks[i]));
}

}  // namespace skep::orchestrator
