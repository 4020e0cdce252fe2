// What notifications add to skepd: the leader's work, and these routes below /skep/v1/notifications. Only
// administrators have them, and none returns more of a URL than its host.
//
//   GET    /             {"Delay", "Receivers": [{"Name", "Format", "Host", "To", "Waiting", "Failure"}..]}
//   POST   /             takes {"URL", "Name", "Format", "From", "To"}, and answers {"Name"}
//   PUT    /             takes {"Delay"}
//   POST   /NAME/test    sends a test message from this manager
//   DELETE /NAME
//
// "Delay" is in nanoseconds, and holds for all receivers. "Waiting" counts the notices that one lacks.
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/feature.hpp"

#include <nlohmann/json.hpp>

#include "daemon/api/handler/json_text.hpp"
#include "daemon/features.hpp"
#include "features/notify/daemon/delivery.hpp"
#include "features/notify/daemon/leader.hpp"
#include "features/notify/rules/incidents.hpp"
#include "features/notify/rules/requests.hpp"
#include "sdk/os/json.hpp"

namespace skep::notify {
namespace {

using api::Answer, api::Context, api::Exchange, api::Fresh, api::Request, api::Response, api::Role;

Answer list_receivers(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  const model::Notifications& state = store->cluster()->notifications;
  nlohmann::json json;
  json["Delay"] = delay_of(state).count();
  json["Receivers"] = nlohmann::json::array();
  for (const model::Receiver& one : state.receivers) {
    nlohmann::json& row = json["Receivers"].emplace_back();
    row["Name"] = one.name;
    row["Format"] = kFormatNames[static_cast<size_t>(one.format)];
    row["Host"] = host_of(one);
    row["To"] = one.to;
    row["Waiting"] =
        one.format == model::Receiver::Format::ping ? 0 : state.last_number - one.delivered;
    row["Failure"] = one.failure;
  }
  co_return Response::json(api::json_text(json));
}

Result<std::string> add_as_asked(model::Notifications& state, const std::string& body) {
  const nlohmann::json json = parse_json(body);
  model::Receiver receiver;
  std::string format;
  try {
    receiver = {.name = json.value("Name", ""),
                .url = json.at("URL"),
                .from = json.value("From", ""),
                .to = json.value("To", std::vector<std::string>())};
    format = json.value("Format", receiver.url.starts_with("smtp") ? "mail" : "json");
  } catch (const nlohmann::json::exception&) {
    return fail(ErrorKind::invalid, "the body must be a JSON object with the string URL");
  }
  const auto named = std::ranges::find(kFormatNames, format);
  if (named == kFormatNames.end())
    return fail(ErrorKind::invalid, "the format must be json, ntfy, slack, mail or ping");
  receiver.format = static_cast<model::Receiver::Format>(named - kFormatNames.begin());
  return add_receiver(state, std::move(receiver));
}

Answer create_receiver(Context& context, const Request& request, Exchange&) {
  nlohmann::json json;
  const auto add = [&](model::Notifications& state) -> Status {
    SKEP_TRY_ASSIGN(json["Name"], add_as_asked(state, request.body));
    return {};
  };
  SKEP_CO_TRY(co_await change_state(context, add));
  co_return Response::json(api::json_text(json), 201);
}

Answer set_delay(Context& context, const Request& request, Exchange&) {
  const nlohmann::json json = parse_json(request.body);
  const bool has_number = json.contains("Delay") && json["Delay"].is_number_integer();
  const model::Nanoseconds delay(has_number ? json["Delay"].get<int64_t>() : 0);
  if (delay < std::chrono::seconds(1) || delay > std::chrono::hours(24))
    co_return fail(ErrorKind::invalid, "the delay must be from 1s to 24h");
  const auto set = [&](model::Notifications& state) {
    state.delay = delay;
    return Status();
  };
  SKEP_CO_TRY(co_await change_state(context, set));
  co_return Response::empty(204);
}

Answer test_receiver(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  model::Notifications state = store->cluster()->notifications;
  SKEP_CO_TRY_ASSIGN(const model::Receiver* receiver,
                     find_receiver(state, request.parameter("name")));
  const Status sent = co_await deliver(context, *receiver, test_message(sender_name(context)));
  const auto note = [&](model::Notifications& stored) {
    if (const auto found = find_receiver(stored, receiver->name))
      (*found)->failure = sent ? "" : sent.error().message;
    return Status();
  };
  SKEP_CO_TRY(co_await change_state(context, note));
  // Not `unavailable`, or the client would take this manager for one without a leader.
  if (!sent)
    co_return fail(ErrorKind::conflict, "receiver " + receiver->name + " at " + host_of(*receiver) +
                                            ": " + sent.error().message);
  co_return Response::empty(204);
}

Answer delete_receiver(Context& context, const Request& request, Exchange&) {
  const auto remove = [&](model::Notifications& state) {
    return remove_receiver(state, request.parameter("name"));
  };
  SKEP_CO_TRY(co_await change_state(context, remove));
  co_return Response::empty(204);
}

const api::Routes kRoutes = {
    {"GET", "/skep/v1/notifications", &list_receivers, Role::admin, Fresh::preferred},
    {"POST", "/skep/v1/notifications", &create_receiver, Role::admin},
    {"PUT", "/skep/v1/notifications", &set_delay, Role::admin},
    {"POST", "/skep/v1/notifications/{name}/test", &test_receiver, Role::admin, Fresh::preferred},
    {"DELETE", "/skep/v1/notifications/{name}", &delete_receiver, Role::admin},
};

}  // namespace

constinit const DaemonFeature kDaemon = {
    .rules = &kRules,
    .routes = &kRoutes,
    .start_with_api = &start_leader_work,
};

}  // namespace skep::notify
