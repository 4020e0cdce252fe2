// Reconciles each changed service once.
// SPDX-License-Identifier: Apache-2.0
#include "core/planner/services.hpp"

#include <utility>

#include "core/orchestrator/replicated.hpp"

namespace skep::planner {

void Services::reset(const store::View& view) {
  changed_.clear();
  view.each_service(
      [&](const store::Row<model::Service>& service) { changed_.insert(service->id); });
}

void Services::follow(const store::View&, const store::RowChange& change) {
  const auto* service = std::get_if<store::Replaced<model::Service>>(&change);
  if (service == nullptr) return;
  const bool same_spec = service->before && service->after &&
                         service->before->spec_version == service->after->spec_version;
  if (!same_spec) changed_.insert((service->after ? service->after : service->before)->id);
}

void Services::decide(store::Draft& draft, model::WallTime now) {
  for (const model::ServiceId service : std::exchange(changed_, {})) {
    orchestrator::reconcile(draft, service, now, ids_);
  }
}

}  // namespace skep::planner
