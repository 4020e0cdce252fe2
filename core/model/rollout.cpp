// Predicates on a service's rollout, and the state names and messages that the API shows for it.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/rollout.hpp"

#include <utility>

#include "core/model/objects.hpp"

namespace skep::model {

void Rollout::enter(Phase next, std::string next_note) {
  phase = next;
  note = std::move(next_note);
  held_by.clear();
  completed_at = {};
  slots_expected = slots_missing = 0;
}

bool is_rollback(const Service& service) {
  return service.rollout && service.rollout->kind == Rollout::Kind::rollback;
}

// After an automatic rollback, the service has no previous spec. After a manual rollback it has
// one: the spec that was rolled back, which is kept so that the user can undo the rollback.
bool is_automatic_rollback(const Service& service) {
  return is_rollback(service) && service.previous_spec_version == 0;
}

bool is_rebalancing(const Service& service) {
  return service.rollout && service.rollout->kind == Rollout::Kind::rebalance &&
         service.rollout->is_active();
}

bool is_paused(const Service& service) {
  return service.rollout && service.rollout->phase == Rollout::Phase::paused;
}

bool has_canary(const Service& service) {
  return service.rollout && service.rollout->canary != 0;
}

bool keeps_old_version(const Service& service) {
  return service.wait || has_canary(service);
}

bool has_reached_spec(const Service& service) {
  return service.rollout ? service.rollout->reached : !service.wait;
}

std::string_view update_state_name(const Rollout& rollout) {
  const bool back = rollout.kind == Rollout::Kind::rollback;
  if (rollout.is_active()) return back ? "rollback_started" : "updating";
  if (rollout.phase == Rollout::Phase::paused) return back ? "rollback_paused" : "paused";
  return back ? "rollback_completed" : "completed";
}

std::string_view rollout_stage(const Service& service) {
  if (!service.rollout) return {};
  if (service.wait) return kAwaitsService;
  if (!service.rollout->held_by.empty()) return kAwaitsBalancer;
  if (service.rollout->phase == Rollout::Phase::awaits_promotion) return kAwaitsPromotion;
  return is_rebalancing(service) ? kRebalancing : "";
}

std::string rollout_message(const Service& service) {
  if (!service.rollout) return {};
  if (service.wait) return wait_message(*service.wait);
  const Rollout& rollout = *service.rollout;
  if (!rollout.held_by.empty())
    return "waiting for the balancer of " + rollout.held_by +
           ", whose rules would still lead to the old tasks; mend it, or drain that node";
  if (!rollout.note.empty()) return rollout.note;  // always set if paused or abandoned
  constexpr const char* kKinds[] = {"update", "rollback", "rebalance"};
  const std::string kind = kKinds[static_cast<size_t>(rollout.kind)];
  const std::string expected = std::to_string(rollout.slots_expected);
  const std::string missing = std::to_string(rollout.slots_missing);
  if (rollout.phase == Rollout::Phase::rolling) return kind + " in progress";
  if (rollout.phase == Rollout::Phase::awaits_promotion) {
    return "waiting for promote or abort: the new version is in " + expected +
           (rollout.slots_expected == 1 ? " slot" : " slots") +
           (rollout.is_incomplete() ? ", but doesn't run in " + missing : "");
  }
  if (!rollout.is_incomplete()) return kind + " completed";
  if (rollout.kind == Rollout::Kind::rebalance) return "rebalance ended, but not all tasks moved";
  return kind + " completed, but " + missing + " of " + expected +
         " slots keep their old task: the new one does not start";
}

std::string wait_message(const DependencyWait& wait) {
  constexpr const char* kConditions[] = {" to start", " to be healthy", " to complete"};
  constexpr const char* kReasons[] = {"", " (there is no such service)", " (it has failed)",
                                      " (its update was rolled back)"};
  return "waiting for service " + wait.dependency.service +
         kConditions[static_cast<size_t>(wait.dependency.condition)] +
         kReasons[static_cast<size_t>(wait.reason)];
}

}  // namespace skep::model
