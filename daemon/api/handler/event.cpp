// The fields are those of Docker's events.Message.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/event.hpp"

#include <nlohmann/json.hpp>

#include "daemon/api/handler/json_text.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {

nlohmann::ordered_json event_json(const Event& event) {
  using Json = nlohmann::ordered_json;
  Json json = Json::object();
  if (event.type == "container") {
    // Legacy fields, for old clients that don't read Action and Actor.
    json["status"] = event.action;
    json["id"] = event.id;
    json["from"] = model::label_value(event.attributes, "image");
  }
  json["Type"] = event.type;
  json["Action"] = event.action;
  json["Actor"] = Json{{"ID", event.id}, {"Attributes", Json(event.attributes)}};
  json["scope"] = event.scope;
  json["time"] = event.time.unix_ns / 1'000'000'000;
  json["timeNano"] = event.time.unix_ns;
  return json;
}

std::string event_line(const Event& event) {
  return json_line(event_json(event));
}

Result<Event> parse_event(std::string_view line) {
  Event event;
  try {
    const nlohmann::json json = parse_json(line);
    json.at("Type").get_to(event.type);
    json.at("Action").get_to(event.action);
    json.at("Actor").at("ID").get_to(event.id);
    json.at("Actor").at("Attributes").get_to(event.attributes);
    json.at("scope").get_to(event.scope);
    json.at("timeNano").get_to(event.time.unix_ns);
  } catch (const nlohmann::json::exception& wrong) {
    return fail(ErrorKind::invalid, wrong.what());
  }
  if (event.time.unix_ns < 0 || event.time.unix_ns == INT64_MAX)
    return fail(ErrorKind::invalid, "an event has an impossible time");
  return event;
}

}  // namespace skep::api
