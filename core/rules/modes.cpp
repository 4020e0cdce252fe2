// Predicates on a service's mode, and on which nodes suit a global service.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/modes.hpp"

#include <iterator>

#include "core/rules/constraint.hpp"

namespace skep::model {

bool is_global(const Mode& mode) {
  return std::holds_alternative<Global>(mode) || std::holds_alternative<GlobalJob>(mode);
}

bool is_job(const Mode& mode) {
  return std::holds_alternative<ReplicatedJob>(mode) || std::holds_alternative<GlobalJob>(mode);
}

std::string_view mode_name(const Mode& mode) {
  constexpr std::string_view kNames[] = {"replicated", "global", "replicated-job", "global-job"};
  static_assert(std::size(kNames) == std::variant_size_v<Mode>);
  return kNames[mode.index()];
}

NodeFit node_fit(const ServiceSpec& spec, const Node& node) {
  const bool stays = spec.settings.stays_on_drain;
  if ((node.is_drained() || node.is_shutting_down()) && !stays) return NodeFit::stop;
  if (!satisfies_constraints(node, spec.task)) return NodeFit::stop;
  if (spec.settings.is_stopped && std::holds_alternative<Global>(spec.mode)) return NodeFit::stop;
  const bool open = (stays || node.spec.availability == NodeAvailability::active) &&
                    node.is_ready() && !node.is_shutting_down();
  return open ? NodeFit::run : NodeFit::hold;
}

bool fit_may_differ(const Node& before, const Node& after) {
  return before.status.state != after.status.state ||
         before.is_shutting_down() != after.is_shutting_down() ||
         before.spec.availability != after.spec.availability ||
         constraint_values_differ(before, after);
}

bool of_current_run(const Service& service, const Task& task) {
  return !service.job || task.spec_version >= service.job->iteration;
}

}  // namespace skep::model
