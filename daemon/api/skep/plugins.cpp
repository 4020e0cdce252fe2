// The endpoints of `skep plugin`, which list, inspect and reload this node's drivers. A manager also lists those of
// all nodes.
//
//   GET  /skep/v1/drivers                    [{"Name", "Version", "Kind", "Source", "Health", "Reason", "InUse",
//                                            "Count", "Nodes": [NAME..], "IsOnAll"}..], one for the nodes that agree;
//                                            with ?node=ID, only that node's
//   GET  /skep/v1/plugins                    {"plugins": [PLUGIN..], "lb": {"used": NAME | null,
//                                            "passed_over": [{"name", "reason"}..]}}
//   POST /skep/v1/plugins/reload             loads new sections, and rereads `balancers` -> the list above
//   GET  /skep/v1/plugins/{name}             PLUGIN with details
//   POST /skep/v1/plugins/{name}/reload      rereads its library and configuration -> PLUGIN;
//                                            409 if that requires restarting skepd
//   GET  /skep/v1/plugins/{name}/logs?after= [{"number", "time", "level", "text"}..], oldest first
//   POST /skep/v1/plugins/{name}/log-level   {"level": "debug"|"info"|"warning"|"error"} -> PLUGIN
//
// "lb" says which balancer is in use, and why others were skipped. A PLUGIN has the fields name,
// id, version, path, interfaces, isolation ("process"|"in-process"), pid (null if in-process),
// state ("serving"|"restarting"|"unhealthy"|"ended"|"refused"), reason, probe {"state", "reason"}, restarts,
// recent_losses, breaker (its circuit breaker: "open"|"closed") and log_level. The details are:
//   config_schema, options_schema   objects or null
//   config       with secrets hidden; null until its schema is known
//   operations   skepd's statistics of calls to the driver: [{"interface", "operation", "ended",
//                "in_flight", "errors": {KIND: N}, "p50_ns", "p99_ns"}..]
//   metrics      reported by the driver: [{"name", "kind": "counter"|"gauge", "value"}..]
// SPDX-License-Identifier: Apache-2.0
#include <chrono>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/base/time_text.hpp"
#include "core/rules/plugins.hpp"
#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/drivers/config_view.hpp"
#include "daemon/drivers/driver_set.hpp"
#include "daemon/drivers/plugin.hpp"
#include "daemon/drivers/plugin_log.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

using Json = nlohmann::ordered_json;
using drivers::DriverState;
using drivers::ProbeState;
using drivers::RunState;

const char* word(RunState state) {
  switch (state) {
    case RunState::serving:
      return "serving";
    case RunState::restarting:
      return "restarting";
    case RunState::unhealthy:
      return "unhealthy";
    case RunState::ended:
      return "ended";
  }
  return "ended";
}

const char* word(ProbeState state) {
  switch (state) {
    case ProbeState::unknown:
      return "unknown";
    case ProbeState::ready:
      return "ready";
    case ProbeState::not_ready:
      return "not_ready";
    case ProbeState::broken:
      return "broken";
  }
  return "unknown";
}

// `plugin` is null if it was refused.
Json summary(const DriverState& state, const drivers::Plugin* plugin) {
  Json json = Json::object();
  json["name"] = state.name;
  json["id"] = state.id;
  json["version"] = state.version;
  json["path"] = state.path;
  json["interfaces"] = state.interfaces;
  json["isolation"] = state.isolation == drivers::Isolation::process ? "process" : "in-process";
  json["pid"] = state.run.pid == 0 ? Json() : Json(state.run.pid);
  json["state"] = state.refused ? "refused" : word(state.run.state);
  json["reason"] = state.refused ? state.refused->message : state.run.reason;
  json["probe"] = Json({{"state", word(state.probe)}, {"reason", state.reason}});
  json["restarts"] = state.run.restarts - std::min(state.run.reloads, state.run.restarts);
  json["recent_losses"] = state.run.recent_losses;
  json["breaker"] = state.unhealthy() ? "open" : "closed";
  json["log_level"] = plugin ? drivers::log_level_word(plugin->log_level()) : "";
  return json;
}

Json operations(const drivers::Plugin& plugin) {
  Json all = Json::array();
  for (const auto& [name, metrics] : plugin.metrics().operations()) {
    Json one = Json::object();
    const size_t space = name.find(' ');
    one["interface"] = name.substr(0, space);
    one["operation"] = name.substr(space + 1);
    one["ended"] = metrics.ended;
    one["in_flight"] = metrics.in_flight;
    Json errors = Json::object();
    for (const auto& [kind, count] : metrics.errors) errors[std::string(info(kind).name)] = count;
    one["errors"] = std::move(errors);
    one["p50_ns"] = std::chrono::nanoseconds(metrics.latency.quantile(0.5)).count();
    one["p99_ns"] = std::chrono::nanoseconds(metrics.latency.quantile(0.99)).count();
    all.push_back(std::move(one));
  }
  return all;
}

Json driver_metrics_json(const drivers::Plugin& plugin) {
  Json all = Json::array();
  for (const auto& [name, metric] : plugin.driver_metrics().values()) {
    all.push_back(Json(
        {{"name", name}, {"kind", metric.gauge ? "gauge" : "counter"}, {"value", metric.value}}));
  }
  return all;
}

// Parses a driver-supplied document. Returns null if it is missing or not JSON.
Json document(const std::string& text) {
  Json json = parse_json<Json>(text, {.values = 100'000, .members = 4096});
  return json.is_discarded() ? Json() : json;
}

Result<Json> described(Context& context, std::string_view name) {
  if (const std::optional<DriverState> state = context.drivers.state(name))
    return summary(*state, context.drivers.plugin(name).value_or(nullptr));
  return fail(ErrorKind::not_found,
              "No such plugin: " + std::string(name) + "; see `skep plugin ls`");
}

Answer list_plugins(Context& context, const Request&, Exchange&) {
  Json plugins = Json::array();
  for (const DriverState& state : context.drivers.states()) {
    SKEP_CO_TRY_ASSIGN(Json plugin, described(context, state.name));
    plugins.push_back(std::move(plugin));
  }
  const drivers::LbChoice& choice = context.drivers.lb_choice();
  Json passed_over = Json::array();
  for (const auto& [name, reason] : choice.passed_over) {
    passed_over.push_back(Json({{"name", name}, {"reason", reason}}));
  }
  Json answer = Json::object();
  answer["plugins"] = std::move(plugins);
  answer["lb"] = Json({{"used", choice.name.empty() ? Json() : Json(choice.name)},
                       {"passed_over", std::move(passed_over)}});
  co_return Response::json(json_text(answer));
}

// Groups the nodes' reports. A plugin that a node doesn't run has the health "failed" or "declined" there.
Json cluster_drivers(const store::View& view, std::string_view only) {
  constexpr size_t kNamesMax = 3;
  constexpr const char* kSources[] = {"shipped", "skepd.toml", "cluster"};
  constexpr const char* kHealths[] = {"ready", "not ready", "failing"};
  std::map<std::string, std::set<std::string>> groups;  // the nodes' names, by a row's JSON
  size_t nodes = 0;
  const store::Row<model::Cluster> cluster = view.cluster();
  view.each_node([&](const store::Row<model::Node>& node) {
    if (node->has_left() || (!only.empty() && only != node->id.str())) return;
    ++nodes;
    const auto add = [&](const model::DriverReport& driver, const char* health,
                         const std::string& reason) {
      const Json row = {{"Name", driver.name},
                        {"Version", driver.version},
                        {"Kind", model::kDriverKindNames[static_cast<size_t>(driver.kind)]},
                        {"Source", kSources[static_cast<size_t>(driver.source)]},
                        {"Health", node->is_down() ? "node is down" : health},
                        {"Reason", node->is_down() ? "" : reason},
                        {"InUse", driver.in_use && driver.kind == model::DriverKind::balancer}};
      groups[json_text(row)].insert(node->description.hostname);
    };
    using Report = model::DriverReport;
    for (const Report& driver : node->description.drivers) {
      const bool is_spare = driver.kind == model::DriverKind::balancer &&
                            driver.source == Report::Source::shipped && !driver.in_use;
      add(driver,
          is_spare && driver.health == Report::Health::failing
              ? "unavailable"
              : kHealths[static_cast<size_t>(driver.health)],
          driver.reason);
    }
    std::set<std::string> stopped;
    for (const model::InstalledPlugin& one : cluster->plugins) {
      if (one.turn != node->id || one.failure.empty()) continue;
      add({one.name, one.next.version, one.kind, Report::Source::cluster}, "failed", one.failure);
      stopped.insert(one.name);
    }
    for (const model::PluginOutcome& one : node->description.plugin_outcomes) {
      using State = model::PluginOutcome::State;
      if (one.state != State::loaded && !stopped.contains(one.name))
        add({.name = one.name, .source = Report::Source::cluster},
            one.state == State::failed ? "failed" : "declined", one.reason);
    }
  });
  Json rows = Json::array();
  for (const auto& [text, names] : groups) {
    Json& row = rows.emplace_back(parse_json<Json>(text));
    row["Count"] = names.size();
    row["Nodes"] = std::vector(
        names.begin(), std::next(names.begin(), std::min<ptrdiff_t>(std::ssize(names), kNamesMax)));
    row["IsOnAll"] = names.size() == nodes;
  }
  return rows;
}

Answer list_cluster_drivers(Context& context, const Request& request, Exchange&) {
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  std::string text;
  const auto print = [&] {
    text = json_text(cluster_drivers(*store, request.query_value("node")));
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(print));
  co_return Response::json(std::move(text));
}

Answer inspect_plugin(Context& context, const Request& request, Exchange&) {
  const std::string name = request.parameter("name");
  SKEP_CO_TRY_ASSIGN(Json json, described(context, name));
  const drivers::Plugin* plugin = context.drivers.plugin(name).value_or(nullptr);
  if (!plugin) co_return Response::json(json_text(json));
  const drivers::DriverFacts facts = plugin->facts();
  json["config_schema"] = document(facts.config_schema);
  json["options_schema"] = document(facts.options_schema);
  json["config"] = document(drivers::shown_config(plugin->config().config, facts));
  json["operations"] = operations(*plugin);
  json["metrics"] = driver_metrics_json(*plugin);
  co_return Response::json(json_text(json));
}

Answer reload(Context& context, const Request& request, Exchange&) {
  const std::string name = request.parameter("name");
  SKEP_CO_TRY(co_await context.drivers.reload(name));
  SKEP_CO_TRY_ASSIGN(const Json json, described(context, name));
  co_return Response::json(json_text(json));
}

Answer reload_all(Context& context, const Request& request, Exchange& exchange) {
  SKEP_CO_TRY(co_await context.drivers.reload_all());
  co_return co_await list_plugins(context, request, exchange);
}

Answer list_lines(Context& context, const Request& request, Exchange&) {
  const std::string name = request.parameter("name");
  const drivers::LogHistory* history = context.drivers.history(name);
  if (!history)
    co_return fail(ErrorKind::not_found, "No such plugin: " + name + "; see `skep plugin ls`");
  Json lines = Json::array();
  for (const auto& line :
       history->after(model::parse_number<uint64_t>(request.query_value("after")).value_or(0))) {
    lines.push_back(Json({{"number", line.number},
                          {"time", model::time_text_nine(line.time)},
                          {"level", drivers::log_level_word(line.level)},
                          {"text", line.text}}));
  }
  co_return Response::json(json_text(lines));
}

Answer set_log_level(Context& context, const Request& request, Exchange&) {
  const std::string name = request.parameter("name");
  SKEP_CO_TRY(described(context, name));
  const Json body = parse_json<Json>(request.body);
  if (!body.is_object() || !body.contains("level") || !body.at("level").is_string()) {
    co_return fail(ErrorKind::invalid, "the body must be {\"level\": LEVEL}");
  }
  SKEP_CO_TRY_ASSIGN(const int32_t level,
                     drivers::log_level_of(body.at("level").get<std::string>()));
  SKEP_CO_TRY_ASSIGN(drivers::Plugin * plugin, context.drivers.plugin(name));
  plugin->set_log_level(level);
  SKEP_CO_TRY_ASSIGN(const Json json, described(context, name));
  co_return Response::json(json_text(json));
}

}  // namespace

const Routes kPluginRoutes = {
    {"GET", "/skep/v1/drivers", &list_cluster_drivers, Role::read, Fresh::preferred},
    {"GET", "/skep/v1/plugins", &list_plugins, Role::read},
    {"POST", "/skep/v1/plugins/reload", &reload_all, Role::admin},
    {"GET", "/skep/v1/plugins/{name}", &inspect_plugin, Role::admin},
    {"GET", "/skep/v1/plugins/{name}/logs", &list_lines, Role::admin},
    {"POST", "/skep/v1/plugins/{name}/reload", &reload, Role::admin},
    {"POST", "/skep/v1/plugins/{name}/log-level", &set_log_level, Role::admin}};

}  // namespace skep::api
