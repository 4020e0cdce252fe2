// The routes that tell how deploys go and have gone (docs/reference/api.md#stacks).
//
// Any manager answers, by the rules with which the leader decides. So clients only print.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/deploys.hpp"

#include <nlohmann/json.hpp>

#include "core/base/time_text.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/skep/stack_reach.hpp"

namespace skep::api {
namespace {

nlohmann::json describe(const model::StackRevision& revision) {
  const model::Deploy& deploy = revision.deploy;
  nlohmann::json json;
  json["Revision"] = revision.number;
  json["CreatedAt"] = model::time_text(revision.meta.created_at);
  json["User"] = revision.user;
  json["Reason"] = revision.reason;
  json["Message"] = revision.message;
  json["Changed"] = revision.changed;
  json["RollbackTo"] = revision.rollback_to;
  json["Base"] = deploy.base;
  json["Outcome"] = model::kOutcomeNames[static_cast<size_t>(deploy.outcome)];
  json["Why"] = deploy.why;
  json["Culprit"] = deploy.culprit;
  json["Task"] = deploy.task ? deploy.task.str() : "";
  json["Kept"] = nlohmann::json::array();
  const bool has_ended_badly = deploy.outcome == model::Deploy::Outcome::failed ||
                               deploy.outcome == model::Deploy::Outcome::rolled_back;
  for (const std::string& name : deploy.kept) {
    if (has_ended_badly && revision.spec_of(name)) json["Kept"] += name;
  }
  json["Requests"] = deploy.requests;
  json["Failures"] = deploy.failures;
  json["Backup"] = deploy.backup;
  return json;
}

Result<List> select_revisions(const store::View& store, const Request& request) {
  const std::string& name = request.parameter("name");
  requests::Stack stack = requests::read_stack(store, name);
  if (stack.services.empty())
    return fail(ErrorKind::not_found, "stack " + name + " not found; see `skep stack ls`");
  const uint64_t edited =
      !stack.revisions.empty() && requests::was_edited(store, stack) ? stack.newest() : 0;
  return list_of(std::move(stack.revisions), [edited](const auto& revision) {
    nlohmann::json json = describe(*revision);
    if (revision->number == edited) json["Edited"] = true;
    return json_text(json);
  });
}

// `revision` is the one that is running, or null.
nlohmann::json describe_service(const store::View& store, model::Service service,
                                const Request& request, const model::StackRevision* revision,
                                model::WallTime since, model::WallTime now) {
  constexpr const char* kStates[] = {"waiting", "up", "failed"};
  const model::Watch* watch = revision ? revision->deploy.watch_of(service.name) : nullptr;
  const model::Watch plain{.is_proven = !request.query_flag("monitor")};
  if (request.query_flag("ignore-updates")) service.rollout.reset();
  const update::Standing standing = *update::standing_of(
      store, service, watch ? *watch : plain,
      watch ? requests::terms_of(store, *revision, service, now) : update::Terms{since}, now);
  return {{"Name", service.name},          {"State", kStates[static_cast<size_t>(standing.state)]},
          {"Text", standing.text},         {"Task", standing.task ? standing.task.str() : ""},
          {"HeldUp", standing.is_held_up}, {"Watched", watch != nullptr}};
}

Result<nlohmann::json> describe_progress(const store::View& store, const Request& request,
                                         model::WallTime now) {
  SKEP_TRY_ASSIGN(const std::optional<int64_t> number, request.query_number("revision"));
  const std::string_view given = request.query_value("after");
  const std::optional<model::WallTime> since = given.empty() ? now : model::parse_time(given);
  if (!since)
    return fail(ErrorKind::invalid, "query after: expected the time of an earlier answer's Now");
  nlohmann::json json = {{"Now", model::time_text(now)}, {"Services", nlohmann::json::array()}};
  const model::StackRevision* running = nullptr;
  const auto add = [&](const store::Row<model::Service>& service) {
    json["Services"] += describe_service(store, *service, request, running, *since, now);
  };
  const std::string name(request.query_value("stack"));
  if (name.empty()) {
    store.each_service(add);
    return json;
  }
  const requests::Stack stack = requests::read_stack(store, name);
  json["Newest"] = stack.newest();
  for (const auto& revision : stack.revisions) {
    if (revision->number != static_cast<uint64_t>(number.value_or(0))) continue;
    json["Deploy"] = describe(*revision);
    if (revision->deploy.outcome == model::Deploy::Outcome::running) running = revision.get();
  }
  for (const auto& service : stack.services) add(service.second);
  return json;
}

asio::awaitable<Result<nlohmann::json>> read_progress(Context& context, const Request& request) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  nlohmann::json json;
  const auto work = [&, now = context.options.now()]() -> Status {
    SKEP_TRY_ASSIGN(json, describe_progress(*store, request, now));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(work));
  co_return json;
}

Answer show_progress(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(nlohmann::json json, co_await read_progress(context, request));
  if (json.contains("Deploy") && json["Deploy"]["Outcome"] == "good")
    json["Warnings"] = co_await await_reach(context, std::string(request.query_value("stack")));
  co_return Response::json(json_text(json));
}

}  // namespace

const Routes kDeployRoutes = {
    {"GET", "/skep/v1/net/reach", &confirm_reach, Role::admin},
    {"GET", "/skep/v1/progress", &show_progress, kStackRead, Fresh::required},
    {"GET", "/skep/v1/stacks/{name}/history", &list_route<select_revisions>, kStackRead,
     Fresh::required},
};

}  // namespace skep::api
