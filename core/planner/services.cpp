// A new spec begins a new reconciliation, even if the last one hasn't ended.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/services.hpp"

#include <utility>

#include "core/model/modes.hpp"

namespace skep::planner {

void Services::start(const store::View& view) {
  view.each_service([&](const store::Row<model::Service>& service) {
    due_.defer(service->id);
    follow_service(view, {nullptr, service});
  });
}

// A service is erased before its tasks.
void Services::load_task(const store::View&, const store::Row<model::Task>& task) {
  if (reconcilers_.try_emplace(task->service).second) due_.defer(task->service);
}

void Services::follow(const store::View& view, const store::RowChange& change) {
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    follow_service(view, *service);
  } else if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    const auto& [before, after] = *node;
    if (before && after && !model::fit_may_differ(*before, *after)) return;
    changed_nodes_.insert((after ? after : before)->id);
  } else if (const auto* task = std::get_if<store::Replaced<model::Task>>(&change)) {
    const auto& [before, after] = *task;
    if (before && after && before->ended() == after->ended() && before->desired == after->desired) {
      return;
    }
    const model::Task& row = after ? *after : *before;
    const auto reconciler = reconcilers_.find(row.service);
    if (reconciler == reconcilers_.end()) return;
    reconciler->second.slot_changed(row.slot);
    due_.insert(row.service);
  }
}

void Services::follow_service(const store::View& view,
                              const store::Replaced<model::Service>& change) {
  const auto& [before, after] = change;
  if (before && after && before->spec_version == after->spec_version) return;
  const model::ServiceId id = (after ? after : before)->id;
  reconcilers_[id] = {};
  due_.insert(id);
  if (!after) {
    global_.erase(id);
    return;
  }
  if (model::is_global(view.spec_of(*after)->mode)) global_.insert(id);
}

void Services::decide(store::Draft& draft, model::WallTime now, Turn& turn) {
  due_.work_off(draft, turn, [&](model::ServiceId id, store::Budget& budget) {
    budget.set_weight(draft.weight_max(id));
    if (!reconcilers_[id].advance(draft, id, now, ids_, budget)) return false;
    const store::Row<model::Service> service = draft.service(id);
    if (!service || !service->job) reconcilers_.erase(id);
    return true;
  });
  for (const model::NodeId node : std::exchange(changed_nodes_, {})) {
    for (const model::ServiceId service : global_) {
      orchestrator::reconcile_node(draft, service, node, now, ids_);
    }
  }
}

}  // namespace skep::planner
