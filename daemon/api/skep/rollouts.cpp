// skep's own endpoints that control a service's rollout (core/requests/rollout_requests.hpp).
//
//   POST /skep/v1/services/ID/promote     continues an update that has stopped after its canaries
//   POST /skep/v1/services/ID/rebalance   starts a rebalance; returns {"Moves": TASKS_TO_MOVE}
//   POST /skep/v1/services/ID/run         runs a scheduled job; ?replace=1 stops its current run
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/handler/service_specs.hpp"

namespace skep::api {
namespace {

// The service that the request names, if the caller may change it.
Result<store::Row<model::Service>> steered_service(Context& context, const Request& request) {
  SKEP_TRY_ASSIGN(const store::View* store, need_store(context));
  SKEP_TRY_ASSIGN(const auto service, find_service(*store, request.parameter("id")));
  SKEP_TRY(may_change_service(request.principal, *store, *service));
  return service;
}

Answer promote_canary(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const auto service, steered_service(context, request));
  const manager::PromoteCanary write{service->id};
  SKEP_CO_TRY(co_await api::write(context, write));
  co_return Response::json("{}").about("service", service->name);
}

Answer rebalance_service(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const auto service, steered_service(context, request));
  const manager::RebalanceService write{service->id};
  SKEP_CO_TRY_ASSIGN(const std::string moves, co_await api::write(context, write));
  co_return Response::json("{\"Moves\":" + moves + "}").about("service", service->name);
}

Answer run_job_now(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const auto service, steered_service(context, request));
  const manager::RunJob write{service->id, request.query_flag("replace")};
  SKEP_CO_TRY(co_await api::write(context, write));
  co_return Response::json("{}").about("service", service->name);
}

}  // namespace

const Routes kRolloutRoutes = {
    {"POST", "/skep/v1/services/{id}/promote", &promote_canary, kStackDeploy, Fresh::required},
    {"POST", "/skep/v1/services/{id}/rebalance", &rebalance_service, kStackDeploy, Fresh::required},
    {"POST", "/skep/v1/services/{id}/run", &run_job_now, kStackDeploy, Fresh::required},
};

}  // namespace skep::api
