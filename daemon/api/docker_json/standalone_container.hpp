// The bodies of Docker's requests to create and to update a container.
//
// Clients send nearly every field, most of them empty. An empty field is always accepted. Any
// other field of HostConfig that skep would not honour is `unimplemented`, by name, including
// fields that Docker adds later. Only the form is checked here; model::validate_standalone_task()
// has the rules. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "core/base/result.hpp"
#include "daemon/agent/standalone/standalone_spec.hpp"

namespace skep::docker_json {

// Leaves the container's name empty, because the name comes in the request's query.
Result<agent::StandaloneRequest> parse_container_create(std::string_view text);
// Changes the limits and the restart rule that the body sets.
Status apply_container_update(std::string_view text, agent::StandaloneSpec& spec);

// "no", "on-failure", "unless-stopped" or "always".
std::string_view restart_rule_name(agent::RestartRule rule);
// Converts a stop timeout. For Docker a negative timeout means "never kill"; here it becomes one
// day, so that the call stays bounded.
model::Nanoseconds stop_grace(int64_t seconds);

}  // namespace skep::docker_json
