// POST /skep/v1/services/{id}/one-off, which creates the copy of a service that runs one command
// (docs/reference/api.md#one-off-commands).
// SPDX-License-Identifier: Apache-2.0
#include "features/one_off/feature.hpp"

#include <nlohmann/json.hpp>

#include "core/rules/system_objects.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/handler/service_specs.hpp"
#include "daemon/base/random_ids.hpp"
#include "daemon/features.hpp"
#include "features/one_off/rules/copy.hpp"
#include "sdk/os/json.hpp"

namespace skep::one_off {
namespace {

Result<Process> parse_process(const std::string& body) {
  const nlohmann::json json = parse_json(body);
  const std::vector<std::string> none;
  try {
    return Process{json.value("Cmd", none),         json.value("Entrypoint", none),
                   json.value("Env", none),         json.value("User", ""),
                   json.value("WorkingDir", ""),    json.value("Tty", false),
                   json.value("AttachStdin", false)};
  } catch (const nlohmann::json::exception&) {
    return fail(ErrorKind::invalid,
                "the body must be a JSON object like that of a container's exec");
  }
}

api::Answer create_copy(api::Context& context, const api::Request& request, api::Exchange&) {
  SKEP_CO_TRY_ASSIGN(const Process process, parse_process(request.body));
  SKEP_CO_TRY_ASSIGN(const store::View* store, api::need_store(context));
  SKEP_CO_TRY_ASSIGN(const store::Row<model::Service> service,
                     api::find_service(*store, request.parameter("id")));
  SKEP_CO_TRY(model::refuse_system_name(service->name));
  SKEP_CO_TRY(api::may_change_service(request.principal, *store, *service));
  const std::string suffix =
      "-run-" + model::ServiceId{base::RandomIds().next()}.str().substr(1, 6);
  SKEP_CO_TRY_ASSIGN(const model::ServiceSpec copy, copy_for(*store, *service, process, suffix));
  manager::CreateService create{copy};
  SKEP_CO_TRY_ASSIGN(const std::string id, co_await api::write(context, std::move(create)));
  co_return api::Response::json(api::json_text(nlohmann::json{{"ID", id}}), 201)
      .about("service", copy.name);
}

const api::Routes kRoutes = {
    {"POST", "/skep/v1/services/{id}/one-off", &create_copy, api::kStackDeploy,
     api::Fresh::required},
};

}  // namespace

const DaemonFeature kDaemon{.rules = &kRules, .routes = &kRoutes};

}  // namespace skep::one_off
