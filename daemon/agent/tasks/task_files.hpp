// The files that a task's container gets for its secrets and configs, with templates expanded.
//
// As in Docker, a template can name the task, a variable of the container (`env "NAME"`), and another
// of its files by target (`secret "TARGET"`, `config "TARGET"`). That file isn't expanded in turn.
// All templates of a task share one budget. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <vector>

#include "core/model/templates/value.hpp"
#include "daemon/agent/assignments.hpp"
#include "daemon/agent/containers/container_request.hpp"

namespace skep::agent {

// `container` is the task's, with its own templates expanded; `context` is model::template_context().
// Errors, which never quote the data: busy (no manager has sent the files yet), not_found
// (one was removed), invalid (a template).
Result<std::vector<SecretFile>> task_files(const AssignedTask& assigned,
                                           const model::ContainerSpec& container,
                                           const templates::Value& context);

}  // namespace skep::agent
