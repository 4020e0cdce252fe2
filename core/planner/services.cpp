// Reconciles each changed service once.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/services.hpp"

#include <utility>

#include "core/model/modes.hpp"
#include "core/orchestrator/reconcile.hpp"

namespace skep::planner {

void Services::reset(const store::View& view) {
  global_.clear();
  jobs_.clear();
  changed_.clear();
  changed_nodes_.clear();
  view.each_service([&](const store::Row<model::Service>& service) {
    follow_service(view, {nullptr, service});
  });
  // A stack's removed service is erased before its tasks, which may have been lost with a leader.
  view.each_task([&](const store::Row<model::Task>& task) {
    if (!view.service(task->service)) changed_.insert(task->service);
  });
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
    if (before && after && before->ended() == after->ended() &&
        before->wanted() == after->wanted()) {
      return;
    }
    const model::ServiceId id = (after ? after : before)->service;
    if (jobs_.contains(id)) changed_.insert(id);
  }
}

void Services::follow_service(const store::View& view,
                              const store::Replaced<model::Service>& change) {
  const auto& [before, after] = change;
  if (before && after && before->spec_version == after->spec_version) return;
  const model::ServiceId id = (after ? after : before)->id;
  changed_.insert(id);
  if (!after) {
    global_.erase(id);
    jobs_.erase(id);
    return;
  }
  if (model::is_global(view.spec_of(*after)->mode)) global_.insert(id);
  if (after->job) jobs_.insert(id);
}

void Services::decide(store::Draft& draft, model::WallTime now) {
  for (const model::ServiceId service : std::exchange(changed_, {})) {
    orchestrator::reconcile(draft, service, now, ids_);
  }
  for (const model::NodeId node : std::exchange(changed_nodes_, {})) {
    for (const model::ServiceId service : global_) {
      orchestrator::reconcile_node(draft, service, node, now, ids_);
    }
  }
}

}  // namespace skep::planner
