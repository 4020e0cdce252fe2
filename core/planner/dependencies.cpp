// A service that is woken leaves the index, and its check enters it again if it still waits.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/dependencies.hpp"

#include <utility>

#include "core/model/dependencies.hpp"
#include "core/model/modes.hpp"
#include "core/model/rollout.hpp"

namespace skep::planner {

void Dependencies::start(const store::View& view) {
  view.each_service([&](const auto& service) { follow_service(view, {nullptr, service}); });
}

void Dependencies::follow(const store::View& view, const store::RowChange& change) {
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    follow_service(view, *service);
  } else if (const auto* task = std::get_if<store::Replaced<model::Task>>(&change)) {
    const auto& [before, after] = *task;
    follow_task(after ? *after : *before);
    skips_round_ |=
        before && after && before->lost_node && after->wanted() && !after->volumes.empty();
  } else if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    if (node->before && node->after && !model::fit_may_differ(*node->before, *node->after)) return;
    while (!waiting_.empty()) wake(waiting_.begin()->first);
    if (awaited_.empty() || !node->before) return;
    view.each_task_of_node(node->before->id, [this](const auto& its) { follow_task(*its); });
  }
}

void Dependencies::follow_task(const model::Task& task) {
  const auto awaited = awaited_.find(task.service);
  if (awaited == awaited_.end()) return;
  awaited->second.slot_changed(task.slot);
  wake(task.service_name);
}

void Dependencies::follow_service(const store::View& view,
                                  const store::Replaced<model::Service>& change) {
  const auto& [before, after] = change;
  wake((after ? after : before)->name);
  if (after && model::is_waiting(*after)) due_.insert(after->id);
  if (!before) return;
  const bool same_spec = after && before->spec_version == after->spec_version;
  if (!same_spec || model::is_rebalancing(*before) != model::is_rebalancing(*after))
    awaited_.erase(before->id);
  if (!model::is_waiting(*before) || (same_spec && model::is_waiting(*after))) return;
  // Its wait is over. Those that still wait for the same services enter them again.
  for (const model::Dependency& dependency : model::dependencies_of(*view.spec_of(*before))) {
    wake(dependency.service);
    if (const auto other = view.service_by_name(dependency.service)) awaited_.erase(other->id);
  }
}

void Dependencies::wake(std::string_view dependency) {
  if (waiting_.empty()) return;
  if (const auto entry = waiting_.extract(store::lower_case(dependency))) {
    for (const model::ServiceId id : entry.mapped()) due_.insert(id);
  }
}

void Dependencies::decide(store::Draft& draft, model::WallTime now, Turn& turn) {
  if (std::exchange(skips_round_, false)) return;
  due_.work_off(draft, turn, [&](model::ServiceId id, store::Budget& budget) {
    const store::Row<model::Service> row = draft.service(id);
    if (!row || !model::is_waiting(*row)) return true;
    const auto unmet = update::unmet_dependency(draft, *row, awaited_, now, budget);
    if (!unmet) return false;
    model::Service service = *row;
    service.waits_for = *unmet;
    std::optional<model::UpdateStatus>& status = service.update_status;
    if (model::is_waiting(service)) {
      if (status) status->message = service.waits_for;
      for (const model::Dependency& dependency : model::dependencies_of(*draft.spec_of(service)))
        waiting_[store::lower_case(dependency.service)].insert(id);
    } else if (status) {
      status->message = model::kUpdateInProgress;
      status->started_at = now;  // progress deadlines count from here
    }
    draft.put(std::move(service));
    return true;
  });
}

}  // namespace skep::planner
