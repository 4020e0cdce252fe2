// Resource usage by service, for `skep stats`. GET /skep/v1/stats/node measures this node's
// containers for half a second. GET /skep/v1/stats calls that on the nodes with tasks, and sums up:
//
//   {"Services": {"web": {"Nodes": 2, "Tasks": 3, "NanoCPUs": ...}}, "Missing": [REASON..]}
//
// "Missing" lists the nodes that didn't answer. /stats/node returns only the "Services" object.
// Network traffic is counted since each task's start. With `service=NAME`, which may be repeated,
// only those services' nodes are asked. An unknown name is ignored, so that a client can keep
// polling after a service was removed.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <array>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "daemon/api/handler/context.hpp"
#include "daemon/api/handler/json_text.hpp"
#include "daemon/api/handler/lookup.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/api/usage/container_usage.hpp"
#include "daemon/api/views/container_view.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

// --- history
//
// CPU and memory use in the last hour, for the web UI's charts. Each node keeps its own samples
// (second endpoint), and a manager adds them up (first endpoint). AGE is in units of 10 s.
//
//   GET /skep/v1/stats/history?service=ID or ?node=ID
//       {"Times": [UNIX_S..], "NanoCPUs": [N | null..], "MemoryBytes": [..], "Missing": [REASON..]}
//   GET /skep/v1/stats/history/node?service=ID
//       [[AGE, NANO_CPUS, MEMORY_BYTES]..] of this node; without a service, of all its tasks

constexpr size_t kHistoryBytesMax = 64 * UsageHistory::kSteps;
// In a cluster of up to this many nodes, every node is asked for a service's usage history. Asking
// only the nodes of the service's tasks can miss nodes on which the service ran earlier, because
// scaling down deletes tasks.
constexpr size_t kAllAskedMax = 16;

using HistoryRows = std::vector<std::array<uint64_t, 3>>;

using HistorySums = std::map<uint64_t, std::pair<uint64_t, uint64_t>>;  // CPU and memory, by age

// Asks several nodes for statistics, and notes which of them gave none.
struct StatsPoll {
  // Requests statistics from `nodes`. Returns an error message for each node that gave none.
  asio::awaitable<std::vector<std::string>> ask_all(const std::vector<model::NodeId>& nodes) {
    for (const model::NodeId node : nodes)
      missing[node] = "node " + node.str() + ": no answer in time";
    const auto ask_one = [&](size_t at) { return ask(nodes[at]); };
    co_await for_many_nodes(context, nodes.size(), ask_one);
    std::vector<std::string> reasons;
    for (const auto& entry : missing) reasons.push_back(entry.second);
    co_return reasons;
  }

  asio::awaitable<void> ask(model::NodeId node) {
    const Result<std::string> body =
        co_await fetch_from_node(context, request, node, "GET", target, bytes_max);
    if (!body) {
      missing[node] = body.error().message;
      co_return;
    }
    try {
      add(parse_json(*body));
      missing.erase(node);
    } catch (const nlohmann::json::exception&) {
      missing[node] = "node " + node.str() + ": its statistics are malformed";
    }
  }

  Context& context;
  const Request& request;
  std::string target;
  size_t bytes_max;
  std::function<void(const nlohmann::json&)> add;  // takes one answer; throws if it is malformed
  std::map<model::NodeId, std::string> missing{};
};

Answer own_history(Context& context, const Request& request, Exchange&) {
  HistoryRows rows;
  for (const auto& one :
       context.shared.records.usage.samples(std::string(request.query_value("service")))) {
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

std::string history_text(const HistorySums& sums, const std::vector<std::string>& missing,
                         model::WallTime now) {
  const int64_t last_step = model::Nanoseconds(now.unix_ns) / UsageHistory::kStep;
  nlohmann::json json;
  for (int64_t age = UsageHistory::kSteps - 1; age >= 0; --age) {
    const auto found = sums.find(age);
    const bool known = found != sums.end();
    json["Times"].push_back((last_step - age) * UsageHistory::kStep.count());
    json["NanoCPUs"].push_back(known ? nlohmann::json(found->second.first) : nlohmann::json());
    json["MemoryBytes"].push_back(known ? nlohmann::json(found->second.second) : nlohmann::json());
  }
  json["Missing"] = missing;
  return json_text(json);
}

Answer sum_history(Context& context, const Request& request, Exchange&) {
  const std::string_view service = request.query_value("service");
  const std::string_view node = request.query_value("node");
  if (service.empty() == node.empty())
    co_return fail(ErrorKind::invalid, "name either a service or a node: ?service=ID or ?node=ID");
  if (context.scope && service.empty())
    co_return fail(ErrorKind::denied, "a node's usage is that of all stacks; name a service");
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
  HistorySums sums;
  const auto add = [&sums](const nlohmann::json& answer) {
    for (const auto& [age, cpu, memory] : answer.get<HistoryRows>()) {
      if (age >= UsageHistory::kSteps) continue;
      sums[age].first += cpu;
      sums[age].second += memory;
    }
  };
  StatsPoll stats{context, request, target, kHistoryBytesMax, add};
  const std::vector<std::string> missing = co_await stats.ask_all(nodes);
  co_return Response::json(history_text(sums, missing, now));
}

// --- present usage

constexpr std::chrono::milliseconds kServiceStatsInterval{500};
constexpr size_t kNodeStatsBytesMax = 256 << 10;  // a thousand services

using ServiceSums = std::map<std::string, ContainerUsage::Counters>;  // by name

void add_task_usage(const ContainerUsage& before, ContainerUsage now, double seconds,
                    ContainerUsage::Counters& sums) {
  const uint64_t busy_ns = now.cpu_ns - std::min(before.cpu_ns, now.cpu_ns);
  sums["Nodes"] = 1;
  sums["Tasks"] += 1;
  sums["NanoCPUs"] += static_cast<uint64_t>(static_cast<double>(busy_ns) / seconds);
  sums["MemoryBytes"] += now.active_memory_bytes();
  sums["Pids"] += now.pids;
  for (auto& [name, counters] : now.networks) {
    sums["ReceivedBytes"] += counters["rx_bytes"];
    sums["SentBytes"] += counters["tx_bytes"];
  }
  for (const ContainerUsage::Disk& disk : now.disks) {
    sums["ReadBytes"] += disk.read_bytes;
    sums["WrittenBytes"] += disk.written_bytes;
  }
}

Answer measure_services(Context& context, const Request&, Exchange&) {
  const ContainerRows containers = context.containers.list();
  std::map<std::string, std::pair<base::MonoTime, ContainerUsage>> first;  // by container
  ServiceSums services;
  const auto measure = [&] {
    for (const ContainerRow& container : containers) {
      const std::string name = task_label(*container, "service.name");
      if (name.empty()) continue;
      const base::MonoTime time = base::mono_time();
      const std::optional<ContainerUsage> usage = read_container_usage(*container);
      if (!usage) continue;
      const auto [before, is_first] = first.try_emplace(container->id, time, *usage);
      if (is_first) continue;
      const std::chrono::duration<double> passed = time - before->second.first;
      add_task_usage(before->second.second, *usage, passed.count(), services[name]);
    }
    return Status();
  };
  for (int reading = 0; reading < 2; ++reading) {
    if (reading > 0) co_await async::sleep_for(kServiceStatsInterval);
    SKEP_CO_TRY(co_await context.shared.kernel_reads.run(measure));
  }
  const nlohmann::json json = services;
  co_return Response::json(json_text(json));
}

Answer sum_services(Context& context, const Request& request, Exchange&) {
  std::set<model::NodeId> chosen;
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  std::set<std::string> names, shown;
  const auto choose = [&](const store::Row<model::Task>& task) {
    const bool has_begun = task->status.container && task->status.container->pid != 0;
    if (has_begun && task->wanted() && !task->ended()) chosen.insert(task->node);
  };
  const auto choose_nodes = [&]() -> Status {
    for (const std::string& name : request.query_values("service")) {
      if (!names.insert(name).second) continue;
      if (const auto service = store->service_by_name(name))
        store->each_task_of_service(service->id, choose);
    }
    if (names.empty()) store->each_task(choose);
    store->each_service([&](const store::Row<model::Service>& one) {
      if (names.empty() || names.contains(one->name)) shown.insert(one->name);
    });
    return may_ask_nodes(chosen.size(), "name services on fewer nodes, or use the nodes' metrics");
  };
  SKEP_CO_TRY(co_await read.run(choose_nodes));
  const std::vector<model::NodeId> nodes(chosen.begin(), chosen.end());
  ServiceSums services;
  const auto add = [&services](const nlohmann::json& answer) {
    for (const auto& [service, counters] : answer.get<ServiceSums>()) {
      ContainerUsage::Counters& sum = services[service];
      for (const auto& [name, count] : counters) sum[name] += count;
    }
  };
  StatsPoll stats{context, request, "/skep/v1/stats/node", kNodeStatsBytesMax, add};
  const std::vector<std::string> missing = co_await stats.ask_all(nodes);
  // The sums of other services are partial, or hidden from this user.
  std::erase_if(services, [&](const auto& sums) { return !shown.contains(sums.first); });
  const nlohmann::json json = {{"Services", services}, {"Missing", missing}};
  co_return Response::json(json_text(json));
}

}  // namespace

const Routes kServiceStatsRoutes = {
    {"GET", "/skep/v1/stats", &sum_services, kStackRead, Fresh::required},
    {"GET", "/skep/v1/stats/node", &measure_services, Role::read},
    {"GET", "/skep/v1/stats/history", &sum_history, kStackRead, Fresh::preferred},
    {"GET", "/skep/v1/stats/history/node", &own_history, Role::read},
};

}  // namespace skep::api
