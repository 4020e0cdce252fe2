// Describes the last and the next run of a scheduled job. `service` is the daemon's JSON for it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/json.hpp"
#include "core/base/time.hpp"

namespace skep::cli {

// Whether the service is a job with a schedule.
bool is_scheduled(const Json& service);
// "3 hours ago (failed)" or "never"; empty if the service has no schedule.
std::string last_run_text(const Json& service, model::WallTime now);
// "in 5 hours"; empty if the service has no schedule.
std::string next_run_text(const Json& service, model::WallTime now);
// What a command that has created or changed the service prints instead of waiting for its tasks.
// Empty if the command should wait.
std::string schedule_note(const Json& service, model::WallTime now);

}  // namespace skep::cli
