// Parses the bodies of Docker's requests to create and to update a standalone container.
//
// Clients send nearly every field, most of them empty, so empty fields are accepted. A non-empty
// field of HostConfig that skep doesn't support or know fails with `unimplemented`, naming the
// field. Only syntax and types are checked here; model::validate_standalone_task() checks the
// values. All functions are pure and may run on any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "core/base/result.hpp"
#include "daemon/agent/standalone/standalone_spec.hpp"

namespace skep::docker_json {

// Parses the body of POST /containers/create. Leaves the name empty: it comes in the URL's query.
Result<agent::StandaloneRequest> parse_container_create(std::string_view text);
// Applies the resource limits and restart policy in the body of a `docker update` to `spec`.
Status apply_container_update(std::string_view text, agent::StandaloneSpec& spec);

// "no", "on-failure", "unless-stopped" or "always".
std::string_view restart_rule_name(agent::RestartRule rule);
// Converts Docker's stop timeout, the seconds to wait before killing a container. For Docker a
// negative value means "never kill"; here it becomes one day, so that stopping can't take forever.
model::Nanoseconds stop_grace(int64_t seconds);

}  // namespace skep::docker_json
