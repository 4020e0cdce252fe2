// A service that is woken leaves the index, and its check enters it again if it still waits.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/dependencies.hpp"

#include <utility>

#include "core/model/dependencies.hpp"
#include "core/model/modes.hpp"
#include "core/model/rollout.hpp"
#include "core/update/conditions.hpp"

namespace skep::planner {

void Dependencies::reset(const store::View& view) {
  waiting_.clear();
  due_ = {};
  view.each_service([&](const auto& service) { follow_service(view, {nullptr, service}); });
}

void Dependencies::follow(const store::View& view, const store::RowChange& change) {
  if (const auto* service = std::get_if<store::Replaced<model::Service>>(&change)) {
    follow_service(view, *service);
  } else if (const auto* task = std::get_if<store::Replaced<model::Task>>(&change)) {
    wake((task->after ? task->after : task->before)->service_name);
  } else if (const auto* node = std::get_if<store::Replaced<model::Node>>(&change)) {
    if (node->before && node->after && !model::fit_may_differ(*node->before, *node->after)) return;
    while (!waiting_.empty()) wake(waiting_.begin()->first);
  }
}

void Dependencies::follow_service(const store::View& view,
                                  const store::Replaced<model::Service>& change) {
  const auto& [before, after] = change;
  wake((after ? after : before)->name);
  if (after && model::is_waiting(*after)) due_.insert(after->id);
  if (!before || !model::is_waiting(*before)) return;
  // Otherwise a name that no service ever gets would stay in the index.
  for (const model::Dependency& dependency : model::dependencies_of(*view.spec_of(*before)))
    wake(dependency.service);
}

void Dependencies::wake(std::string_view dependency) {
  if (waiting_.empty()) return;
  if (const auto entry = waiting_.extract(store::lower_case(dependency))) {
    for (const model::ServiceId id : entry.mapped()) due_.insert(id);
  }
}

void Dependencies::decide(store::Draft& draft, model::WallTime now, Turn& turn) {
  due_.work_off(draft, turn, [&](model::ServiceId id, store::Budget& budget) {
    const store::Row<model::Service> row = draft.service(id);
    if (!row || !model::is_waiting(*row)) return true;
    model::Service service = *row;
    service.waits_for = update::unmet_dependency(draft, service, now, budget);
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
