// An event, and its form in Docker's API. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::api {

struct Event {
  std::string type;    // "container", "service", ...
  std::string action;  // "start"
  std::string id;
  model::Labels attributes;
  std::string scope;  // "local" or "swarm"
  model::WallTime time;
  std::string owner{};  // the stack whose scoped users may see it; empty: none
};
using Events = std::vector<std::shared_ptr<const Event>>;

// Docker has neither of these types, so a client gets them only if it asks for them.
// Which user has changed what.
inline constexpr char kAuditEvent[] = "audit";
// What has happened, with a sentence in the attribute `text`.
inline constexpr char kTimelineEvent[] = "timeline";

// A range of time. A `since` of zero means from now on, and an `until` of zero means for ever.
struct EventSpan {
  model::WallTime since;
  model::WallTime until;
};

nlohmann::ordered_json event_json(const Event& event);
// event_json() as a line of a stream.
std::string event_line(const Event& event);
// The reverse, but without the owner. `line` is untrusted. Errors: invalid.
Result<Event> parse_event(std::string_view line);

}  // namespace skep::api
