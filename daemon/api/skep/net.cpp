// skep's own endpoints for network diagnostics. Both are POST, because they trigger repairs.
//
//   POST /skep/v1/net/check             {"nodes": [{"id", "name", "findings": [FINDING..]}..]}
//   POST /skep/v1/net/trace?from=&to=   {"steps": [TEXT..], "outcome": OUTCOME}; managers only
//
// FINDING is {"network", "text", "state": "present" | "repaired" | "unchecked", "age_ms"}.
// OUTCOME is "arrives", "leaves", "fails" or "uncertain".
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "daemon/api/context.hpp"
#include "daemon/api/skep/net_trace.hpp"

namespace skep::netcheck {
NLOHMANN_JSON_SERIALIZE_ENUM(Finding::State, {{Finding::State::present, "present"},
                                              {Finding::State::repaired, "repaired"},
                                              {Finding::State::unchecked, "unchecked"}})
}  // namespace skep::netcheck

namespace skep::api {

NLOHMANN_JSON_SERIALIZE_ENUM(Trace::Outcome, {{Trace::Outcome::arrives, "arrives"},
                                              {Trace::Outcome::leaves, "leaves"},
                                              {Trace::Outcome::fails, "fails"},
                                              {Trace::Outcome::uncertain, "uncertain"}})

namespace {

// Strings from drivers and from the query may not be valid UTF-8.
std::string net_text(const nlohmann::json& body) {
  return body.dump(-1, ' ', /*ensure_ascii=*/false, nlohmann::json::error_handler_t::replace);
}

std::string report_text(const netcheck::NodeReport& report) {
  auto findings = nlohmann::json::array();
  for (const netcheck::Finding& one : report.findings) {
    findings.push_back({{"network", one.network},
                        {"text", one.text},
                        {"state", one.state},
                        {"age_ms", one.age.count()}});
  }
  return net_text({{"id", report.node ? report.node.str() : ""},
                   {"name", report.name},
                   {"findings", std::move(findings)}});
}

asio::awaitable<Result<Response>> net_check(Context& context, const Request&, Exchange& exchange) {
  SKEP_CO_TRY_ASSIGN(netcheck::Reports reports,
                     co_await context.control.check_networks(netcheck::NodeChoice()));
  const auto select = [&] {
    List list = list_of(std::move(reports), &report_text);
    list.opening = R"({"nodes":[)";
    list.closing = "]}";
    return list;
  };
  LargeRead read = co_await LargeRead::begin(context);
  co_return co_await read.send(exchange, select);
}

asio::awaitable<Result<Response>> net_trace(Context& context, const Request& request, Exchange&) {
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
    SKEP_CO_TRY_ASSIGN(const auto reports, co_await context.control.check_networks(trace.nodes));
    add_findings(trace, reports);
  }
  co_return Response::json(net_text({{"steps", trace.steps}, {"outcome", trace.outcome}}));
}

}  // namespace

std::span<const Route> net_routes() {
  static const Route routes[] = {
      {"POST", "/skep/v1/net/check", &net_check, Role::read, Fresh::required},
      {"POST", "/skep/v1/net/trace", &net_trace, Role::read, Fresh::required}};
  return routes;
}

}  // namespace skep::api
