// The API's view of a task: its row, spec and networks.
//
// Unlike in Docker, a running task's Err may hold a warning: that a process on some node has one of
// its published ports, or that it has moved without its local volumes. Its state stays `running`,
// because the clients' progress displays count that state. The message is not stored.
//
// A pinned task is shown on its node even while it is pending, as in Docker.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <optional>
#include <string>

#include "core/store/view.hpp"
#include "daemon/api/docker_json/docker_json.hpp"

namespace skep::api {

// The task's DesiredState. Docker's clients expect `complete` of a job's task that should run or
// has completed; nodes and the planner know it as `running` and `shutdown`.
model::TaskState shown_desired_state(const store::View& store, const model::Task& task);

// Serves one request, and reads the nodes at most once for all of its tasks.
class TaskViews {
 public:
  // Requires: `store` outlives this object and doesn't change meanwhile. The views leave out what
  // `role` may not see.
  TaskViews(const store::View& store, model::Role role) : store_(store), role_(role) {}

  docker_json::TaskView of(const model::Task& task);

 private:
  // The first warning about any port of the task or its service, or "".
  std::string port_warning(const model::Task& task, const model::Service& service);

  const store::View& store_;
  model::Role role_;
  std::optional<std::map<model::Port, std::string>> warnings_;  // built lazily
};

}  // namespace skep::api
