// Reads the fields that skep adds to a job's JobStatus: NextExecution, Idle and Failure.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/job_runs.hpp"

#include "cli/values.hpp"
#include "core/base/text.hpp"
#include "core/base/time_text.hpp"

namespace skep::cli {

bool is_scheduled(const Json& service) {
  return !text_at(service, "/JobStatus/NextExecution").empty();
}

std::string last_run_text(const Json& service, model::WallTime now) {
  if (!is_scheduled(service)) return {};
  const model::WallTime last = model::time_or_unset(text_at(service, "/JobStatus/LastExecution"));
  if (!last) return "never";
  const std::string ago = model::lower_case(human_duration(now - last)) + " ago";
  if (!flag_at(service, "/JobStatus/Idle")) return ago + " (running)";
  return ago + (text_at(service, "/JobStatus/Failure").empty() ? "" : " (failed)");
}

std::string next_run_text(const Json& service, model::WallTime now) {
  if (!is_scheduled(service)) return {};
  const model::WallTime next = model::time_or_unset(text_at(service, "/JobStatus/NextExecution"));
  if (text_at(service, "/Spec/Labels/skep.schedule") == "off") return "off";
  if (!next) return "unknown";
  return next < now ? "overdue" : "in " + model::lower_case(human_duration(next - now));
}

std::string schedule_note(const Json& service, model::WallTime now) {
  if (is_scheduled(service)) return "scheduled, next run " + next_run_text(service, now);
  return flag_at(service, "/JobStatus/Idle") ? "no longer scheduled" : "";
}

}  // namespace skep::cli
