// CPU and memory of the last hour, for the page's charts. A manager adds up what the nodes remember:
//
//   GET /skep/v1/stats/history?service=ID or ?node=ID
//       {"Times": [UNIX_S..], "NanoCPUs": [N | null..], "MemoryBytes": [..], "Missing": [REASON..]}
//   GET /skep/v1/stats/history/node?service=ID
//       [[AGE, NANO_CPUS, MEMORY_BYTES]..] of this node; without a service, of all its tasks
// SPDX-License-Identifier: Apache-2.0
#include <array>
#include <nlohmann/json.hpp>
#include <set>

#include "daemon/api/json_text.hpp"
#include "daemon/api/lookup.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

constexpr size_t kHistoryBytesMax = 64 * UsageHistory::kSteps;
// Scaling down deletes tasks, and with them the knowledge of where they ran. So in a cluster of up to
// this size all nodes are asked.
constexpr size_t kAllAskedMax = 16;

using HistoryRows = std::vector<std::array<uint64_t, 3>>;

struct HistorySum {
  std::map<uint64_t, std::pair<uint64_t, uint64_t>> by_age;  // CPU and memory
  std::map<model::NodeId, std::string> missing;              // each with the reason
};

asio::awaitable<Result<Response>> own_history(Context& context, const Request& request, Exchange&) {
  HistoryRows rows;
  for (const auto& one :
       context.records.usage.samples(std::string(request.query_value("service")))) {
    rows.push_back(
        {one.age, static_cast<uint64_t>(one.nano_cpus), static_cast<uint64_t>(one.memory_bytes)});
  }
  const nlohmann::json json = rows;
  co_return Response::json(json_text(json));
}

// The nodes that may have run a task of `service` in the hour before `now`.
std::vector<model::NodeId> recent_nodes(const store::View& store, model::ServiceId service,
                                        model::WallTime now) {
  std::set<model::NodeId> nodes;
  store.each_node([&](const store::Row<model::Node>& node) {
    if (node->status.state == model::NodeState::ready) nodes.insert(node->id);
  });
  if (nodes.size() > kAllAskedMax) nodes.clear();
  store.each_task_of_service(service, [&](const store::Row<model::Task>& task) {
    const store::Row<model::Node> node = store.node(task->node);
    if (!node) return;
    const model::WallTime end = task->ended() ? task->status.applied_at : node->status.down_since;
    const bool runs = !task->ended() && node->status.state != model::NodeState::down;
    if (runs || now - end < UsageHistory::kSteps * UsageHistory::kStep) nodes.insert(node->id);
  });
  return {nodes.begin(), nodes.end()};
}

asio::awaitable<void> add_history(Context& context, const Request& request, model::NodeId node,
                                  std::string target, HistorySum& sum) {
  const Result<std::string> body =
      co_await fetch_from_node(context, request, node, "GET", target, kHistoryBytesMax);
  if (!body) {
    sum.missing[node] = body.error().message;
    co_return;
  }
  try {
    for (const auto& [age, cpu, memory] : parse_json(*body).get<HistoryRows>()) {
      if (age >= UsageHistory::kSteps) continue;
      sum.by_age[age].first += cpu;
      sum.by_age[age].second += memory;
    }
    sum.missing.erase(node);
  } catch (const nlohmann::json::exception&) {
    sum.missing[node] = "node " + node.str() + ": its history is malformed";
  }
}

std::string history_text(const HistorySum& sum, model::WallTime now) {
  const int64_t last_step = model::Nanoseconds(now.unix_ns) / UsageHistory::kStep;
  nlohmann::json json;
  for (int64_t age = UsageHistory::kSteps - 1; age >= 0; --age) {
    const auto found = sum.by_age.find(age);
    const bool known = found != sum.by_age.end();
    json["Times"].push_back((last_step - age) * UsageHistory::kStep.count());
    json["NanoCPUs"].push_back(known ? nlohmann::json(found->second.first) : nlohmann::json());
    json["MemoryBytes"].push_back(known ? nlohmann::json(found->second.second) : nlohmann::json());
  }
  json["Missing"] = nlohmann::json::array();
  for (const auto& missing : sum.missing) json["Missing"].push_back(missing.second);
  return json_text(json);
}

asio::awaitable<Result<Response>> sum_history(Context& context, const Request& request, Exchange&) {
  const std::string_view service = request.query_value("service");
  const std::string_view node = request.query_value("node");
  if (service.empty() == node.empty())
    co_return fail(ErrorKind::invalid, "name either a service or a node: ?service=ID or ?node=ID");
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  const model::WallTime now = context.options.now();
  std::string target = "/skep/v1/stats/history/node";
  std::vector<model::NodeId> nodes;
  const auto choose_nodes = [&]() -> Status {
    if (service.empty()) return find_node(*store, node).map([&](auto row) { nodes = {row->id}; });
    SKEP_TRY_ASSIGN(const store::Row<model::Service> row, find_service(*store, service));
    target += "?service=" + row->id.str();
    nodes = recent_nodes(*store, row->id, now);
    return may_ask_nodes(nodes.size(), "use the nodes' metrics");
  };
  SKEP_CO_TRY(co_await read.run(choose_nodes));
  HistorySum sum;
  for (const model::NodeId id : nodes) sum.missing[id] = "node " + id.str() + ": no answer in time";
  const auto ask = [&](size_t at) { return add_history(context, request, nodes[at], target, sum); };
  co_await for_many_nodes(context, nodes.size(), ask);
  co_return Response::json(history_text(sum, now));
}

}  // namespace

const Routes kStatsHistoryRoutes = {
    {"GET", "/skep/v1/stats/history", &sum_history, Role::read, Fresh::preferred},
    {"GET", "/skep/v1/stats/history/node", &own_history, Role::read},
};

}  // namespace skep::api
