// Rolls a service back: creates a new spec version with the old content.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/rollback.hpp"

#include <utility>

#include "core/allocator/capacity.hpp"
#include "core/allocator/networks.hpp"
#include "core/allocator/ports.hpp"
#include "core/rules/features.hpp"
#include "core/rules/networks.hpp"
#include "core/store/files.hpp"

namespace skep::update {

Status roll_back(store::Draft& draft, const model::Service& service, Afterwards afterwards,
                 std::string message) {
  const store::Row<model::ServiceSpec> previous =
      service.previous_spec_version == 0 ? nullptr
                                         : draft.spec({service.id, service.previous_spec_version});
  if (!previous) {
    return fail(ErrorKind::precondition,
                "service " + service.name +
                    " does not have a previous spec; change it with `skep service update`");
  }
  for (const model::NetworkId network : model::overlays_of(previous->task)) {
    if (draft.network(network)) continue;
    return fail(ErrorKind::not_found, "network " + network.str() +
                                          " of the previous spec was removed; set the earlier "
                                          "values with `skep service update` instead");
  }
  if (const Status files = store::files_exist(draft, previous->task.container); !files) {
    return fail(files.error().within("the previous spec can't run any more"));
  }
  SKEP_TRY(allocator::check_fixed_addresses(draft, *previous));
  SKEP_TRY(allocator::check_capacity(draft, draft.spec_of(service).get(), *previous));
  SKEP_TRY(model::features_admit(draft, *previous));
  model::Service changed = service;
  SKEP_TRY_ASSIGN(changed.ports, allocator::allocate_ports(draft, service.id, *previous));
  changed.spec_version = service.spec_version + 1;
  changed.previous_spec_version =
      afterwards == Afterwards::swapped ? service.spec_version : uint64_t{0};
  changed.wait.reset();
  // `reached` marks the restored spec as known to work, so that a later rollback may return to it.
  // Don't set it when rolling back a rollback, which restores a spec that may never have run.
  changed.rollout = model::Rollout{.kind = model::Rollout::Kind::rollback,
                                   .reached = !model::is_rollback(service),
                                   .note = std::move(message)};
  draft.put_spec({service.id, changed.spec_version}, *previous);
  draft.put(std::move(changed));
  return {};
}

}  // namespace skep::update
