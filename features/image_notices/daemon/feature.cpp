// The leader's daily look at the registries, and POST /skep/v1/image-check, which looks now and answers
// {"Outdated": {SERVICE: TAG}, "Unknown": {TAG: REASON}}.
// SPDX-License-Identifier: Apache-2.0
#include "features/image_notices/feature.hpp"

#include <nlohmann/json.hpp>

#include "core/rules/image_reference.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/image_lookups.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/log.hpp"
#include "daemon/features.hpp"
#include "features/image_notices/rules/check.hpp"

namespace skep::image_notices {
namespace {

namespace asio = boost::asio;

constexpr std::chrono::minutes kClockPeriod{1};
constexpr std::chrono::seconds kDailyPause{2};  // between two lookups

// Looks all tags up, and stores the result. Returns why some are unknown, by tag. A registry that is
// silent or at its limit isn't asked again.
asio::awaitable<Result<model::Labels>> check_images(api::Context& context,
                                                    model::Nanoseconds pause) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  const std::set<Lookup> lookups = lookups_in(*store);
  const std::vector<std::string> known = store->cluster()->image_check.outdated;
  model::ImageCheck check;
  model::Labels unknown;
  std::map<std::string, Error> outages;  // by registry
  for (const Lookup& lookup : lookups) {
    co_await async::sleep_for(pause);
    const std::string registry = model::parse_image_reference(lookup.tag())->registry;
    Result<agent::RemoteImage> found;
    if (outages.contains(registry)) {
      found = fail(outages.at(registry));
    } else {
      const auto login = api::parse_registry_auth(lookup.login).value_or(std::nullopt);
      found = co_await context.images.resolve(lookup.tag(), login);
    }
    if (!found && found.error().kind == ErrorKind::unavailable) outages[registry] = found.error();
    if (!found) unknown[lookup.tag()] = found.error().message;
    if (found ? !lookup.image.ends_with(found->digest)
              : std::ranges::count(known, lookup.image) > 0)
      check.outdated.push_back(lookup.image);
  }
  SKEP_CO_TRY(co_await context.control.write(request_for(check)));
  co_return unknown;
}

api::Answer check_now(api::Context& context, const api::Request&, api::Exchange&) {
  SKEP_CO_TRY_ASSIGN(const model::Labels unknown, co_await check_images(context, {}));
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  nlohmann::json json;
  json["Outdated"] = outdated_services(*store);
  json["Unknown"] = unknown;
  co_return api::Response::json(api::json_text(json));
}

asio::awaitable<void> check_daily(api::Context& context) {
  while (true) {
    co_await async::sleep_for(kClockPeriod);
    const store::View* store = api::leaders_store(context);
    if (store == nullptr || !is_due(*store->cluster(), context.options.now())) continue;
    const Result<model::Labels> unknown = co_await check_images(context, kDailyPause);
    if (!unknown) base::log_warning("images", "the daily check: " + unknown.error().message);
    for (const auto& [tag, why] : unknown.value_or(model::Labels()))
      base::log_info("images", "can't tell whether " + tag + " has moved: " + why);
  }
}

const api::Routes kRoutes = {
    {"POST", "/skep/v1/image-check", &check_now, api::Role::deploy, api::Fresh::required},
};

}  // namespace

constinit const DaemonFeature kDaemon = {
    .rules = &kRules,
    .routes = &kRoutes,
    .start_with_api = [](api::Context& context,
                         async::CoroutineGroup& group) { group.start(check_daily(context)); },
};

}  // namespace skep::image_notices
