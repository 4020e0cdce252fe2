// What the leader says about the cluster. All of it follows from the store, so a new leader goes on
// with the same values. No series belongs to a single task.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "core/model/stack.hpp"
#include "core/status/services.hpp"
#include "daemon/api/lookup.hpp"
#include "daemon/api/metrics/families.hpp"

namespace skep::api {
namespace {

void add_member_metrics(Exposition& out, const model::Node& node) {
  const MetricLabels labels =
      MetricLabels().with("node", node.description.hostname).with("node_id", node.id.str());
  const model::Resources& resources = node.description.resources;
  out.add(labels, {{"skep_node_down", node.status.state == model::NodeState::down,
                    "1 if the node is down."},
                   {"skep_node_active", node.spec.availability == model::NodeAvailability::active,
                    "0 if it is paused or drained."},
                   {"skep_node_cpus", resources.nano_cpus / 1e9, "The node's processors."},
                   {"skep_node_memory_bytes", resources.memory_bytes, "The node's memory."}});
  if (!node.manager) return;
  out.add(labels,
          {{"skep_manager_reachable", node.manager->reachability == model::Reachability::reachable,
            "1 if the leader reaches this manager."}});
}

struct TaskTroubles {
  size_t pending = 0;
  model::WallTime failure;  // the last
};

void add_service_metrics(Exposition& out, const store::View& store, const model::Service& service,
                         const model::TaskCounts& counts, const TaskTroubles& troubles) {
  const auto& [pending, failure] = troubles;
  MetricLabels labels = MetricLabels().with("service", service.name);
  if (const auto spec = store.spec_of(service); spec->labels.contains(model::kStackLabel))
    labels = labels.with("stack", spec->labels.at(model::kStackLabel));
  out.add(
      labels,
      {{"skep_service_tasks_running", counts.running, "Tasks that run on nodes that aren't down."},
       {"skep_service_tasks_pending", pending, "Tasks that the scheduler can't place."},
       service.job
           ? Figure("skep_service_tasks_completed", counts.completed, "Completions of a job.")
           : Figure("skep_service_tasks_desired", counts.desired, "Tasks that should run."),
       {"skep_service_last_failure_timestamp_seconds", failure.unix_ns / 1e9,
        "When a task last failed or was rejected, or 0."}});
  if (!service.rollout || service.job) return;  // a failed job is "paused" for Docker's client
  out.add(labels.with("state", model::update_state_name(*service.rollout)),
          {{"skep_service_update", 1, "The state of the service's latest update."}});
}

}  // namespace

void add_cluster_metrics(Exposition& out, const store::View& store) {
  store.each_node([&](const auto& node) { add_member_metrics(out, *node); });
  std::map<model::TaskState, size_t> tasks;
  std::map<model::ServiceId, TaskTroubles> troubles;
  store.each_task([&](const store::Row<model::Task>& task) {
    const model::TaskState state = task->status.state;
    ++tasks[state];
    if (task->wanted() && state <= model::TaskState::pending) ++troubles[task->service].pending;
    if (state != model::TaskState::failed && state != model::TaskState::rejected) return;
    model::WallTime& failure = troubles[task->service].failure;
    failure = std::max(failure, task->status.applied_at);
  });
  for (const auto& [id, counts] : status::count_tasks(store))
    add_service_metrics(out, store, *store.service(id), counts, troubles[id]);
  for (const auto& [state, count] : tasks) {
    out.add(MetricLabels().with("state", model::task_state_name(state)),
            {{"skep_tasks", count, "Tasks by their last known state, with the history."}});
  }
}

}  // namespace skep::api
