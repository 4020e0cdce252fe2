// What all layers need to know about a service's mode.
//
// The four modes differ in two ways. A *global* mode has a slot for each node instead of numbered
// slots. In a *job*, a slot is finished once one of its tasks has exited with code 0. Everything
// else (restarts, history, placement, addresses) is the same for all, and nodes don't know the
// mode.
//
// The rules: docs/reference/semantics.md#global-services, docs/reference/semantics.md#jobs
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "core/model/objects.hpp"

namespace skep::model {

// Whether the mode runs one task per node, that is, Global or GlobalJob.
bool is_global(const Mode& mode);
// Whether the mode is ReplicatedJob or GlobalJob.
bool is_job(const Mode& mode);
// "replicated", "global", "replicated-job" or "global-job".
std::string_view mode_name(const Mode& mode);

// Whether a global service or job should run a task on a given node.
enum class NodeFit : uint8_t {
  run,   // the slot gets tasks
  hold,  // the node is paused or not ready: the slot keeps what it has, and gets nothing new
  stop,  // the node is drained or doesn't meet the constraints
};
NodeFit node_fit(const ServiceSpec& spec, const Node& node);
// Whether two versions of a node differ in anything that node_fit() reads.
bool fit_may_differ(const Node& before, const Node& after);

// A service's numbers of tasks, as `service ls` shows them.
struct TaskCounts {
  uint64_t running = 0;
  uint64_t desired = 0;
  // The slots that are done: their task has exited with 0, and isn't restarted. Always 0 for a
  // global service, whose `desired` leaves such slots out.
  uint64_t completed = 0;
  bool operator==(const TaskCounts&) const = default;
};

// Whether the task belongs to its job's current run. Always true if the service is not a job.
bool of_current_run(const Service& service, const Task& task);

}  // namespace skep::model
