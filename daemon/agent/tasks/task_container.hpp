// The container that a task gets on this node: its id, its name, and the spec after every rewrite.
//
// The managers' spec is shared by all tasks of a service, and is what agent.db stores. Whatever
// depends on the task or on the node is filled in here, once, before any step sees it. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "core/templates/value.hpp"
#include "daemon/agent/assignments.hpp"
#include "daemon/agent/containers/container_request.hpp"
#include "daemon/agent/networks/container/sandbox.hpp"
#include "daemon/agent/options.hpp"

namespace skep::agent {

struct TaskContainer {
  ContainerConfig config;  // after an error it is still good for stopping and removing
  Status usable;  // otherwise the task is rejected with this error, before anything is made
};

// What this task's templates can name: .Service, .Node and .Task.
templates::Value template_context(const AssignedTask& assigned, const AgentOptions& options);

TaskContainer task_container(const AssignedTask& assigned, const AgentOptions& options);

// What the task needs from the networks, and its network state when it was stored.
Sandbox sandbox_of(const AssignedTask& assigned);
StoredSandbox stored_sandbox_of(const StoredTask& stored);

// The files that a task's container gets for its secrets and configs, with templates expanded.
//
// As in Docker, a template can name the task, a variable of the container (`env "NAME"`), and
// another of its files by target (`secret "TARGET"`, `config "TARGET"`). That file isn't expanded
// in turn. All templates of a task share one budget. Pure. `container` is the task's, with its own
// templates expanded; `context` is model::template_context(). Errors, which never quote the data:
// busy (no manager has sent the files yet), not_found (one was removed), invalid (a template).
Result<std::vector<SecretFile>> task_files(const AssignedTask& assigned,
                                           const model::ContainerSpec& container,
                                           const templates::Value& context);

}  // namespace skep::agent
