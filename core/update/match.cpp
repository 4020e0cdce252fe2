// Decides whether a task is outdated. Compares templates in full, then without the fields that may
// change under a running task.
// SPDX-License-Identifier: Apache-2.0
#include "core/update/match.hpp"

#include <algorithm>

#include "core/data/where.hpp"
#include "core/rules/constraint.hpp"
#include "core/rules/features.hpp"
#include "core/rules/local_volumes.hpp"
#include "core/scheduler/tunnels.hpp"

namespace skep::update {
namespace {

using model::TaskSpec;
using model::TaskState;

TaskSpec without_reloaded_parts(TaskSpec task) {
  if (!task.reloads()) return task;
  task.container.configs.clear();
  task.container.secrets.clear();
  task.networks.clear();
  return task;
}

TaskSpec without_constraints_and_credentials(TaskSpec task) {
  task.registry_auth.clear();
  task.guarded_volumes.clear();
  if (task.placement) task.placement->constraints.clear();
  // If the placement is empty now that its constraints are removed, reset it, so that the spec
  // compares equal to one without a placement.
  if (task.placement == model::Placement{}) task.placement.reset();
  return task;
}

// The labels of `spec` that belong to features.
model::Labels feature_settings(const model::ServiceSpec& spec) {
  model::Labels settings = spec.labels;
  std::erase_if(settings,
                [](const auto& label) { return !model::find_feature_label(label.first); });
  return settings;
}

bool meets_constraints(const store::View& view, const model::Task& task, const TaskSpec& spec) {
  const store::Row<model::Node> node = view.node(task.node);
  return !node || model::satisfies_constraints(*node, spec);
}

// Whether the task must move because its node can't serve ingress ports. A global service's task or
// one with local data stays, because its replacement could run nowhere else.
bool must_move_for_ports(const store::View& view, const model::Service& service,
                         const model::Task& task) {
  const store::Row<model::Node> node = view.node(task.node);
  if (service.ports.empty() || !node || scheduler::missing_for_ingress(view, *node).empty())
    return false;
  const auto holds_data = [&](const model::Mount& mount) {
    return data::may_be_local(view, mount) ||
           (mount.type == model::MountType::bind && !mount.read_only);
  };
  return !task.slot.node && task.status.anonymous_volumes.empty() &&
         std::ranges::none_of(view.spec_of(task)->task.container.mounts, holds_data);
}

}  // namespace

bool replaces_tasks(const TaskSpec& before, const TaskSpec& after) {
  return without_constraints_and_credentials(without_reloaded_parts(before)) !=
         without_constraints_and_credentials(without_reloaded_parts(after));
}

Match::Match(const store::View& view, const model::Service& service)
    : view_(view), service_(service), present_(view.spec_of(service)) {
  SKEP_ASSERT(present_ != nullptr, "a service's present spec is in the store");
}

Match::Difference Match::difference(uint64_t spec_version) {
  if (spec_version == service_.spec_version) return Difference::none;
  const auto [known, first] = differences_.try_emplace(spec_version, Difference::template_);
  if (!first) return known->second;
  const store::Row<model::ServiceSpec> spec = view_.spec({service_.id, spec_version});
  if (!spec) return known->second;
  if (spec->task == present_->task && spec->settings.drain_time == present_->settings.drain_time &&
      feature_settings(*spec) == feature_settings(*present_) &&
      spec->endpoint.value_or(model::EndpointSpec()).ports ==
          present_->endpoint.value_or(model::EndpointSpec()).ports) {
    known->second = Difference::none;
  } else if (without_reloaded_parts(spec->task) == without_reloaded_parts(present_->task)) {
    known->second = Difference::adoptable;
  } else if (!replaces_tasks(spec->task, present_->task)) {
    known->second = Difference::constraints_or_credentials;
  }
  return known->second;
}

Match::Verdict Match::judge(const model::Task& task) {
  // A task that a rebalance has chosen to move counts as outdated, so that the rollout replaces it.
  // If it has exited by itself meanwhile, it is left to the restart policy.
  if (task.stops_for.rebalance && (task.wanted() || task.stops_for.successor) &&
      model::is_rebalancing(service_))
    return Verdict::outdated;
  switch (difference(task.spec_version)) {
    case Difference::none:
      return Verdict::current;
    case Difference::adoptable:
      if ((!task.ended() || task.stops_for.successor) && must_move_for_ports(view_, service_, task))
        return Verdict::outdated;
      return task.ended() ? Verdict::current : Verdict::takes_over;
    case Difference::constraints_or_credentials: {
      // Keep the task only if it has pulled its image and hasn't failed. Otherwise replace it,
      // because the new registry credentials may be what it needs.
      const bool has_image =
          task.status.state >= TaskState::ready && task.status.state <= TaskState::complete;
      const bool stays = has_image && meets_constraints(view_, task, present_->task) &&
                         !must_move_for_ports(view_, service_, task);
      return stays ? Verdict::takes_over : Verdict::outdated;
    }
    case Difference::template_:
      return Verdict::outdated;
  }
  return Verdict::outdated;
}

}  // namespace skep::update
