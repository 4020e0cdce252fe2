// skep's own endpoints for network diagnostics. All are POST, because they trigger repairs.
//
//   POST /skep/v1/net/check             {"nodes": [REPORT..]}; on a manager, of all nodes
//   POST /skep/v1/net/audit?peers=ID,.. this node's REPORT (net_check.hpp); it probes those nodes
//   POST /skep/v1/session/renew         makes this node fetch its whole state again
//   POST /skep/v1/net/trace?from=&to=   {"steps": [TEXT..], "outcome": OUTCOME}; managers only
//
// OUTCOME is "arrives", "leaves", "fails" or "uncertain".
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "daemon/api/context.hpp"
#include "daemon/api/json_text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/api/skep/net_check.hpp"
#include "daemon/api/skep/net_trace.hpp"

namespace skep::api {

NLOHMANN_JSON_SERIALIZE_ENUM(Trace::Outcome, {{Trace::Outcome::arrives, "arrives"},
                                              {Trace::Outcome::leaves, "leaves"},
                                              {Trace::Outcome::fails, "fails"},
                                              {Trace::Outcome::uncertain, "uncertain"}})

namespace {

// A check or a trace derives all endpoints from the store, at about 1 KB for each task.
constexpr size_t kTasksDerivedMax = 200'000;

// `nodes` is how many would be asked.
Status may_diagnose(const Context& context, size_t nodes) {
  const std::string instead = "check one worker with `skep --node NAME net check`";
  SKEP_TRY(need_store(context));
  if (context.control.store()->task_count() <= kTasksDerivedMax)
    return may_ask_nodes(nodes, instead);
  return fail(ErrorKind::too_large, "this works in a cluster of at most " +
                                        std::to_string(kTasksDerivedMax) + " tasks; " + instead);
}

asio::awaitable<Result<Response>> net_audit(Context& context, const Request& request, Exchange&) {
  netcheck::NodeChoice peers;
  const std::string_view list = request.query_value("peers");
  for (size_t at = 0; at < list.size(); at += model::kIdLength + 1) {
    const auto id = model::NodeId::parse(list.substr(at, model::kIdLength));
    if (!id) co_return fail(ErrorKind::invalid, "query peers: expected nodes' ids, with commas");
    peers.insert(*id);
  }
  const netcheck::NodeReport report = co_await context.control.audit_networks(std::move(peers));
  co_return Response::json(report_to_json(report));
}

asio::awaitable<Result<Response>> renew_session(Context& context, const Request&, Exchange&) {
  context.control.renew_session();
  co_return Response::empty(204);
}

asio::awaitable<Result<Response>> net_check(Context& context, const Request& request,
                                            Exchange& exchange) {
  netcheck::Reports reports;
  const netcheck::NodeChoice all;
  if (context.control.store()) {
    SKEP_CO_TRY(may_diagnose(context, context.control.store()->node_count()));
    SKEP_CO_TRY_ASSIGN(reports, co_await check_nodes(context, request, all));
  } else {
    reports.push_back(co_await context.control.audit_networks(all));
  }
  const auto select = [&] {
    List list = list_of(std::move(reports), &report_to_json);
    list.opening = R"({"nodes":[)";
    list.closing = "]}";
    return list;
  };
  LargeRead read = co_await LargeRead::begin(context);
  co_return co_await read.send(exchange, select);
}

asio::awaitable<Result<Response>> net_trace(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY(may_diagnose(context, 0));
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  const TraceRequest asked{request.query_value("from"), request.query_value("to")};
  Trace trace;
  const auto follow = [&]() -> Status {
    SKEP_TRY_ASSIGN(trace, trace_connection(*store, asked));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(follow));
  if (trace.outcome != Trace::Outcome::fails) {
    SKEP_CO_TRY(may_ask_nodes(trace.nodes.size(), "trace to the address of one task"));
    SKEP_CO_TRY_ASSIGN(const auto reports, co_await check_nodes(context, request, trace.nodes));
    add_findings(trace, reports);
  }
  const nlohmann::json json = {{"steps", trace.steps}, {"outcome", trace.outcome}};
  co_return Response::json(json_text(json));
}

}  // namespace

const Routes kNetRoutes = {
    {"POST", "/skep/v1/net/check", &net_check, Role::deploy, Fresh::required},
    {"POST", "/skep/v1/net/audit", &net_audit, Role::deploy},
    {"POST", "/skep/v1/session/renew", &renew_session, Role::admin},
    {"POST", "/skep/v1/net/trace", &net_trace, Role::deploy, Fresh::required}};

}  // namespace skep::api
