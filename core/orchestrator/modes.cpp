// The state of a slot, and then one plan for each mode.
// SPDX-License-Identifier: Apache-2.0
#include "core/orchestrator/modes.hpp"

#include <algorithm>

#include "core/model/local_volumes.hpp"
#include "core/model/modes.hpp"
#include "core/orchestrator/restart.hpp"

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
  // A global service returns with its node, whatever the policy. A job may be one that must not
  // begin twice.
  const Task& last = newest(tasks);
  if (!service.job && was_interrupted(last)) return SlotState::vacant;
  return may_restart(view, last, now) ? SlotState::vacant : SlotState::given_up;
}

bool is_vacant(const Slots& slots, Slot slot) {
  const auto found = slots.find(slot);
  return found == slots.end() || found->second.state == SlotState::vacant;
}

size_t count_in(const Slots& slots, SlotState state) {
  return static_cast<size_t>(
      std::ranges::count(slots, state, [](const auto& entry) { return entry.second.state; }));
}

// Decides which slots to keep when there are too many. Prefers running slots, then the first
// replicas on each node, then low numbers.
struct Rank {
  Slot slot;
  bool running = false;
  model::NodeId node;  // none: several tasks or not placed
  size_t nth_on_node = 0;
};

bool has_claim(const store::View& view, const Task& task) {
  return std::ranges::any_of(
      model::slot_volumes(task, *view.spec_of(task)),
      [&](const auto& volume) { return view.get(model::claim_id(task, volume)) != nullptr; });
}

std::vector<Slot> slots_to_drop(const store::View& view, const Slots& slots, size_t keep) {
  std::vector<Rank> ranks;
  bool has_data = false;
  for (const auto& [slot, rows] : slots) {
    if (rows.state == SlotState::vacant) continue;
    Rank rank{slot};
    size_t live = 0;
    for (const store::Row<Task>& task : rows.tasks) {
      has_data = has_data || has_claim(view, *task);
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
  // Slots with local volumes aren't alike: scaling up and down again must keep the first ones.
  if (has_data) std::ranges::sort(ranks, {}, &Rank::slot);
  std::vector<Slot> drop;
  for (size_t i = keep; i < ranks.size(); ++i) drop.push_back(ranks[i].slot);
  return drop;
}

struct ModePlanner {
  const store::View& view;
  const model::ServiceSpec& spec;
  const Slots& slots;
  model::NodeId only;

  SlotPlan operator()(const model::Replicated& mode) const {
    SlotPlan plan;
    const size_t present = slots.size() - count_in(slots, SlotState::vacant);
    if (present > mode.replicas) plan.remove = slots_to_drop(view, slots, mode.replicas);
    for (uint64_t number = 1; present + plan.fill.size() < mode.replicas; ++number) {
      if (is_vacant(slots, number)) plan.fill.emplace_back(number);
    }
    return plan;
  }

  SlotPlan operator()(const model::ReplicatedJob& mode) const {
    SlotPlan plan;
    const uint64_t at_once =
        mode.max_concurrent == 0 ? mode.total_completions : mode.max_concurrent;
    const size_t active = count_in(slots, SlotState::active);
    for (uint64_t number = 0;
         number < mode.total_completions && active + plan.fill.size() < at_once; ++number) {
      if (is_vacant(slots, number)) plan.fill.emplace_back(number);
    }
    return plan;
  }

  SlotPlan operator()(const model::Global&) const { return for_each_node(); }
  SlotPlan operator()(const model::GlobalJob&) const { return for_each_node(); }

  SlotPlan for_each_node() const {
    SlotPlan plan;
    const auto consider = [&](const store::Row<model::Node>& node) {
      switch (model::node_fit(spec, *node)) {
        case model::NodeFit::run:
          if (is_vacant(slots, node->id)) plan.fill.emplace_back(node->id);
          break;
        case model::NodeFit::hold:
          plan.hold.emplace_back(node->id);
          break;
        case model::NodeFit::stop:
          plan.stop.emplace_back(node->id);
          break;
      }
    };
    if (!only) {
      view.each_node(consider);
    } else if (const store::Row<model::Node> node = view.node(only)) {
      consider(node);
    }
    for (const auto& [slot, rows] : slots) {
      if (!view.node(slot.node)) plan.remove.push_back(slot);
    }
    return plan;
  }
};

}  // namespace

Slots slots_of(const store::View& view, const model::Service& service, model::NodeId only,
               model::WallTime now) {
  Slots slots;
  const auto add = [&](const store::Row<Task>& task) {
    if (task->desired != TaskState::remove) slots[task->slot].tasks.push_back(task);
  };
  if (only) {
    view.each_task_of_slot(service.id, only, add);
  } else {
    view.each_task_of_service(service.id, add);
  }
  for (auto& [slot, rows] : slots) rows.state = state_of(view, service, rows.tasks, now);
  return slots;
}

SlotPlan plan_slots(const store::View& view, const model::ServiceSpec& spec, const Slots& slots,
                    model::NodeId only) {
  SlotPlan plan = std::visit(ModePlanner{view, spec, slots, only}, spec.mode);
  // A task that was replaced with its silent node may turn out to have done the work.
  for (const auto& [slot, rows] : slots) {
    if (rows.state == SlotState::completed && rows.tasks.size() > 1) plan.stop.push_back(slot);
  }
  return plan;
}

}  // namespace skep::orchestrator
