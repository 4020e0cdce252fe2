// The bodies of Docker's requests to create and to update a container.
//
// Clients send nearly every member, most of them empty. An empty one always passes. Any other member
// of HostConfig that skep would not honour is `unimplemented`, by name, also one that Docker adds
// later. Only the form is checked here; model::validate_plain_task() has the rules. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "core/model/result.hpp"
#include "daemon/agent/plain/plain_spec.hpp"

namespace skep::docker_json {

// The result has no name: that is in the query.
Result<agent::PlainRequest> parse_container_create(std::string_view text);
// Changes the limits and the restart rule that the body sets.
Status apply_container_update(std::string_view text, agent::PlainSpec& spec);

// "no", "on-failure", "unless-stopped" or "always".
std::string_view restart_rule_name(agent::RestartRule rule);
// A negative number means "never kill". One day is close enough, and keeps the call bounded.
model::Nanoseconds stop_grace(int64_t seconds);

}  // namespace skep::docker_json
