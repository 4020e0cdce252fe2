// The requests for canaries and rebalancing. Each request is fully validated before any row is
// written.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/rollout_requests.hpp"

#include <fmt/core.h>

#include "core/requests/requests.hpp"
#include "core/scheduler/spread.hpp"

namespace skep::requests {
namespace {

Result<model::Service> service_to_steer(const store::View& view, model::ServiceId id) {
  const store::Row<model::Service> service = view.service(id);
  if (!service) return fail(ErrorKind::not_found, "service " + id.str() + " not found");
  return *service;
}

tl::unexpected<Error> not_now(const model::Service& service, const std::string& why) {
  return fail(ErrorKind::precondition, "service " + service.name + " " + why);
}

// Checks that the service's last change is complete. A canary update or a rebalance may begin only
// while all replicas have the same version of the spec.
Status check_settled(const model::Service& service) {
  if (service.wait) return not_now(service, "is still " + model::wait_message(*service.wait));
  if (!service.rollout || (service.rollout->completed_at && service.rollout->reached)) return {};
  return not_now(service, "isn't stable since its last change (" + model::rollout_message(service) +
                              "); try again when it is");
}

}  // namespace

Status begin_canary(store::Draft& draft, model::ServiceId id, uint64_t version,
                    model::ServiceSpec spec, uint64_t slots) {
  SKEP_TRY_ASSIGN(model::Service service, service_to_steer(draft, id));
  if (service.job) {
    return fail(ErrorKind::invalid,
                "service " + service.name + " is a job, and a job can't have a canary");
  }
  if (!model::has_canary(service)) {
    SKEP_TRY(check_settled(service));
    // A canary update tries a new spec on a few replicas first, which is pointless if the spec
    // replaces no task. To find out, apply the update to a throwaway copy of the cluster's state.
    store::Draft scratch(static_cast<const store::View&>(draft));
    SKEP_TRY(update_service(scratch, id, version, spec));
    if (!scratch.service(id)->rollout)
      return not_now(service, "would keep all its tasks, so leave out --canary");
  } else if (slots < service.rollout->canary) {
    return not_now(service, fmt::format("has {} canaries; to have fewer, abort the update first",
                                        service.rollout->canary));
  }
  const bool had_canary = model::has_canary(service);
  SKEP_TRY(update_service(draft, id, version, std::move(spec)));
  service = *draft.service(id);
  // If this update went back to the old task template, it has ended the canary (a trial of a new
  // spec on a few slots) that was in progress. Don't start a new canary in that case.
  if (had_canary && !model::has_canary(service)) return {};
  service.rollout->canary = slots;
  draft.put(std::move(service));
  return {};
}

void go_back_on_failure(store::Draft& draft, model::ServiceId id) {
  model::Service service = *draft.service(id);
  if (!service.rollout || service.job || model::has_canary(service)) return;
  service.rollout->goes_back = true;
  draft.put(std::move(service));
}

Status promote_canary(store::Draft& draft, model::ServiceId id) {
  SKEP_TRY_ASSIGN(model::Service service, service_to_steer(draft, id));
  if (!model::has_canary(service)) return not_now(service, "has no canary");
  if (model::is_paused(service))
    return not_now(service, "has a canary that failed; abort the update, or repeat it");
  // Start a fresh Rollout without the canary limit, so that slots and failures are counted anew.
  service.rollout = model::Rollout{.started_at = service.rollout->started_at};
  draft.put(std::move(service));
  return {};
}

Result<size_t> rebalance_service(store::Draft& draft, model::ServiceId id, model::WallTime now) {
  SKEP_TRY_ASSIGN(model::Service service, service_to_steer(draft, id));
  if (!std::holds_alternative<model::Replicated>(draft.spec_of(service)->mode)) {
    return fail(ErrorKind::invalid,
                "service " + service.name + " can't be rebalanced: its mode isn't replicated");
  }
  SKEP_TRY(check_settled(service));
  SKEP_TRY_ASSIGN(const std::vector<model::TaskId> moves, scheduler::tasks_to_move(draft, service));
  if (moves.empty()) return 0;
  for (const model::TaskId chosen : moves) {
    model::Task task = *draft.task(chosen);
    task.stops_for.rebalance = true;
    draft.put(std::move(task));
  }
  // After a rollback, the service's previous spec is the spec that was rejected. Only
  // `service.rollout` shows that it was rejected, and the rebalance is about to overwrite that
  // field. So forget the previous spec, to keep a later rollback from returning to it.
  if (model::is_rollback(service)) service.previous_spec_version = service.spec_version;
  service.rollout = model::Rollout{.kind = model::Rollout::Kind::rebalance,
                                   .started_at = now,
                                   .slots = moves.size(),
                                   .reached = true};
  draft.put(std::move(service));
  return moves.size();
}

}  // namespace skep::requests
