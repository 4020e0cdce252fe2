// The figures of the page's charts. Each node keeps its own, and a manager adds them up.
//
//   GET /skep/v1/stats/history?service=NAME or ?node=NAME, and &span=hour, day or weeks
//       {"Times": [UNIX_S..], "NanoCPUs": [N | null..], "MemoryBytes": [..], "LargestBytes": [..],
//        "Requests": [..], "Failures": [..], "Events": [ENTRY..], "Missing": [REASON..]}
//   GET /skep/v1/stats/history/node?service=ID&span=NAME; without a service, all its tasks
//       {"Points": "AGE CPU MEMORY LARGEST REQUESTS FAILURES AGE ..", "Problem": TEXT}
//
// Points have an age in place of a time, so the nodes' clocks may differ. Requests are counted by the leader.
// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>
#include <set>

#include "core/base/text.hpp"
#include "core/rules/scopes.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/api/usage/stats_poll.hpp"
#include "features/history/daemon/recorder.hpp"
#include "features/history/daemon/routes.hpp"

namespace skep::history {
namespace {

constexpr size_t kPointBytesMax = 100;
constexpr size_t kEventsShownMax = 200;
// In a cluster of up to this many nodes, all are asked. In a larger one, a service's figures lack the
// nodes on which it hasn't run for a week.
constexpr size_t kAllAskedMax = 16;

Result<Span> span_of(const api::Request& request) {
  const std::string_view name = request.query_value("span");
  for (const Span& span : {kHour, kDay, kWeeks}) {
    if (name.empty() || name == span.name) return span;
  }
  return fail(ErrorKind::invalid, "the span must be hour, day or weeks");
}

// What a chart is about.
struct Subject {
  std::string service{}, stack{}, node{};
  std::string query{};  // for the nodes
  std::vector<model::NodeId> nodes{};

  bool has(const api::Event& entry) const {
    const auto attribute = [&](const char* name) {
      return model::label_value(entry.attributes, name);
    };
    if (service.empty()) return attribute("kind") == "node";
    return attribute("kind") == "deploy" ? attribute("name") == stack
                                         : attribute("service") == service;
  }
};

// The nodes that may have figures of `service` from the time after `since`.
std::vector<model::NodeId> nodes_of(const store::View& view, const model::Service& service,
                                    model::WallTime since) {
  std::set<model::NodeId> all, likely;
  view.each_node([&](const store::Row<model::Node>& node) {
    if (node->is_down() && node->status.down_since < since) return;
    all.insert(node->id);
    if (node->manager) likely.insert(node->id);
  });
  view.each_task_of_service(service.id, [&](const store::Row<model::Task>& task) {
    if (!task->ended() || task->status.applied_at >= since) likely.insert(task->node);
  });
  for (const model::LogNode& former : service.log_nodes) likely.insert(former.node);
  if (all.size() > kAllAskedMax) std::erase_if(all, [&](auto id) { return !likely.contains(id); });
  return {all.begin(), all.end()};
}

Result<Subject> subject_of(const store::View& view, const api::Request& request,
                           model::WallTime since) {
  if (request.query_value("service").empty()) {
    SKEP_TRY_ASSIGN(const auto node, api::find_node(view, request.query_value("node")));
    return Subject{.node = node->shown_name(), .nodes = {node->id}};
  }
  SKEP_TRY_ASSIGN(const auto service, api::find_service(view, request.query_value("service")));
  Subject subject{.service = service->name,
                  .stack = model::stack_name(view.spec_of(*service)->labels),
                  .query = "&service=" + service->id.str(),
                  .nodes = nodes_of(view, *service, since)};
  SKEP_TRY(api::may_ask_nodes(subject.nodes.size(), "use the nodes' metrics"));
  return subject;
}

// The newest entries about the subject that the user may see.
asio::awaitable<Result<nlohmann::json>> events_about(api::Context& context, const Subject& subject,
                                                     model::WallTime since) {
  SKEP_CO_TRY_ASSIGN(Recorder * recorder, Recorder::of(context));
  nlohmann::json shown = nlohmann::json::array();
  const auto read = [&](Database& database) -> Status {
    SKEP_TRY_ASSIGN(api::Events all,
                    database.events({since, {}}, {api::kTimelineEvent},
                                    {subject.service, subject.stack, subject.node}));
    std::erase_if(all, [&](const auto& one) {
      return !subject.has(*one) || (context.scope && !model::covers(*context.scope, one->owner));
    });
    for (const auto& one : std::span(all).last(std::min(all.size(), kEventsShownMax)))
      shown.emplace_back(api::event_json(*one));
    return {};
  };
  SKEP_CO_TRY(co_await recorder->with_database(read));
  co_return shown;
}

// The fields of the answer that have a value for each point. A tree of JSON would take ten times as long.
std::string columns_of(const std::vector<Use>& by_age, const Span& span, model::WallTime now) {
  std::string text;
  const auto column = [&](const char* name, const auto& value_at) {
    text += std::string("\"") + name + "\":[";
    for (size_t age = span.points; age-- > 0;)
      text.append(value_at(age)).append(age > 0 ? "," : "],");
  };
  const auto of_tasks = [&](const char* name, uint64_t Use::*field, uint64_t unit) {
    column(name, [&](size_t age) {
      return by_age[age].largest_kib > 0 ? std::to_string(by_age[age].*field * unit) : "null";
    });
  };
  const uint64_t last = span.step_at(now);
  column("Times", [&](size_t age) { return std::to_string((last - age) * span.step.count()); });
  of_tasks("NanoCPUs", &Use::cpu, Use::kNanoCpusPerUnit);
  of_tasks("MemoryBytes", &Use::memory_kib, 1024);
  of_tasks("LargestBytes", &Use::largest_kib, 1024);
  column("Requests", [&](size_t age) { return std::to_string(by_age[age].requests); });
  column("Failures", [&](size_t age) { return std::to_string(by_age[age].failures); });
  return text;
}

// Adds a node's "Points" to `by_age`. Stops at anything that is no number.
void add_points(std::string_view text, std::vector<Use>& by_age) {
  const auto next = [&text]() -> uint64_t {
    const std::optional<uint64_t> number = model::take_number<uint64_t>(text);
    text.remove_prefix(number ? std::min<size_t>(1, text.size()) : text.size());
    return number.value_or(0);
  };
  while (!text.empty()) {
    const uint64_t age = next();
    const Use use{next(), next(), next(), next(), next()};
    if (age < by_age.size()) by_age[age].add(use);
  }
}

}  // namespace

api::Answer own_charts(api::Context& context, const api::Request& request, api::Exchange&) {
  SKEP_CO_TRY_ASSIGN(const Span span, span_of(request));
  SKEP_CO_TRY_ASSIGN(Recorder * recorder, Recorder::of(context));
  const auto service = model::ServiceId::parse(request.query_value("service"));
  if (!service && !request.query_value("service").empty())
    co_return fail(ErrorKind::invalid, "name the service by its id");
  const model::WallTime now = context.options.now();
  std::string points;
  const auto read = [&](Database& database) -> Status {
    SKEP_TRY_ASSIGN(const auto found,
                    database.points(service ? series_of(*service) : kWholeNode, span, now));
    for (const auto& [age, use] : found) {
      for (const uint64_t one :
           {age, use.cpu, use.memory_kib, use.largest_kib, use.requests, use.failures})
        points.append(std::to_string(one)).append(" ");
    }
    return {};
  };
  SKEP_CO_TRY(co_await recorder->with_database(read));
  nlohmann::json json;
  json["Points"] = points;
  json["Problem"] = recorder->problem().empty()
                        ? ""
                        : context.options.hostname + " saves no history: " + recorder->problem();
  co_return api::Response::json(api::json_text(json));
}

api::Answer sum_charts(api::Context& context, const api::Request& request, api::Exchange&) {
  const bool is_of_node = request.query_value("service").empty();
  if (is_of_node == request.query_value("node").empty())
    co_return fail(ErrorKind::invalid, "name either a service or a node: ?service=ID or ?node=ID");
  if (context.scope && is_of_node)
    co_return fail(ErrorKind::denied, "a node's usage is that of all stacks; name a service");
  SKEP_CO_TRY_ASSIGN(const Span span, span_of(request));
  const model::WallTime now = context.options.now();
  const model::WallTime since = now + -(span.step * static_cast<int64_t>(span.points));
  api::LargeRead read = co_await api::LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* view, read.store());
  Subject subject;
  const auto choose = [&]() -> Status {
    SKEP_TRY_ASSIGN(subject, subject_of(*view, request, since));
    return {};
  };
  SKEP_CO_TRY(co_await read.run(choose));

  std::vector<Use> sums(span.points);
  std::vector<std::string> missing;
  const auto add = [&](const nlohmann::json& answer) {
    const auto problem = answer.at("Problem").get<std::string>();
    add_points(answer.at("Points").get_ref<const std::string&>(), sums);
    if (!problem.empty()) missing.push_back(problem.substr(0, 500));
  };
  api::StatsPoll poll{context, request,
                      "/skep/v1/stats/history/node?span=" + std::string(span.name) + subject.query,
                      kPointBytesMax * span.points, add};
  for (const std::string& reason : co_await poll.ask_all(subject.nodes)) missing.push_back(reason);
  const Result<nlohmann::json> events = co_await events_about(context, subject, since);
  if (!events) missing.push_back("the events can't be read: " + events.error().message);
  co_return api::Response::json("{" + columns_of(sums, span, now) + R"("Events":)" +
                                api::json_text(events.value_or(nlohmann::json::array())) +
                                R"(,"Missing":)" + api::json_text(nlohmann::json(missing)) + "}");
}

}  // namespace skep::history
