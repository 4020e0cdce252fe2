// Prints a container as the JSON for `docker ps` and for `docker inspect`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "daemon/agent/containers/containers.hpp"

namespace skep::api {

// The state as Docker names it: created, running, paused, restarting, exited, removing or dead.
std::string_view container_state(const agent::Container& container);
// Returns "starting", "healthy" or "unhealthy", or "none" if the container has no health check.
std::string_view container_health(const agent::Container& container);
// The label "com.docker.swarm." + `name` of a task's container, or "". Always "" for a standalone
// container, whose user or image can set any label.
inline std::string task_label(const agent::Container& container, const std::string& name) {
  const auto found = container.labels.find("com.docker.swarm." + name);
  return container.standalone || found == container.labels.end() ? "" : found->second;
}
// Prints a container as an element of the list for `docker ps`.
std::string summary_to_json(const agent::Container& container, model::WallTime now);
std::string container_to_json(const agent::Container& container);

}  // namespace skep::api
