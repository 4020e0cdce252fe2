// What each service uses, for `skep stats`. GET /skep/v1/stats/node measures this node's containers
// for half a second. GET /skep/v1/stats asks the nodes that run tasks, and adds their answers up:
//
//   {"Services": {"web": {"Nodes": 2, "Tasks": 3, "NanoCPUs": ...}}, "Missing": ["node ... is down"]}
//
// A node answers with the value of "Services" alone. Traffic counts from each task's start.
// With `service=NAME`, which may be repeated, only those services' nodes are asked. It is a filter, so
// a client that polls outlasts the removal of one.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "daemon/api/container_view.hpp"
#include "daemon/api/context.hpp"
#include "daemon/api/json_text.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/api/usage/container_usage.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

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

asio::awaitable<Result<Response>> measure_services(Context& context, const Request&, Exchange&) {
  const std::vector<std::shared_ptr<const agent::Container>> containers = context.containers.list();
  std::map<std::string, std::pair<base::MonoTime, ContainerUsage>> first;  // by container
  ServiceSums services;
  const auto measure = [&] {
    for (const std::shared_ptr<const agent::Container>& container : containers) {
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
    SKEP_CO_TRY(co_await context.kernel_reads.run(measure));
  }
  const nlohmann::json json = services;
  co_return Response::json(json_text(json));
}

struct ClusterStats {
  ServiceSums services;
  std::map<model::NodeId, std::string> missing;  // each with the reason
};

// Returns false if `body` is malformed.
bool add_node_stats(const std::string& body, ServiceSums& sums) {
  try {
    for (const auto& [service, counters] : parse_json(body).get<ServiceSums>()) {
      ContainerUsage::Counters& sum = sums[service];
      for (const auto& [name, count] : counters) sum[name] += count;
    }
  } catch (const nlohmann::json::exception&) {
    return false;
  }
  return true;
}

asio::awaitable<void> ask_node_stats(Context& context, const Request& request, model::NodeId node,
                                     ClusterStats& stats) {
  const Result<std::string> body = co_await fetch_from_node(
      context, request, node, "GET", "/skep/v1/stats/node", kNodeStatsBytesMax);
  if (!body) {
    stats.missing[node] = body.error().message;
  } else if (add_node_stats(*body, stats.services)) {
    stats.missing.erase(node);
  } else {
    stats.missing[node] = "node " + node.str() + ": its statistics are malformed";
  }
}

asio::awaitable<Result<Response>> sum_services(Context& context, const Request& request,
                                               Exchange&) {
  std::set<model::NodeId> chosen;
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  std::set<std::string> names;
  const auto choose = [&](const store::Row<model::Task>& task) {
    const bool has_begun = task->status.container && task->status.container->pid != 0;
    if (has_begun && task->wanted() && !task->ended()) chosen.insert(task->node);
  };
  const auto choose_nodes = [&]() -> Status {
    for (const auto& [key, name] : request.query) {
      if (key != "service" || !names.insert(name).second) continue;
      if (const auto service = store->service_by_name(name))
        store->each_task_of_service(service->id, choose);
    }
    if (names.empty()) store->each_task(choose);
    return may_ask_nodes(chosen.size(), "name services on fewer nodes, or use the nodes' metrics");
  };
  SKEP_CO_TRY(co_await read.run(choose_nodes));
  const std::vector<model::NodeId> nodes(chosen.begin(), chosen.end());
  ClusterStats stats;
  for (const model::NodeId node : nodes)
    stats.missing[node] = "node " + node.str() + ": no answer in time";
  const auto ask = [&](size_t at) { return ask_node_stats(context, request, nodes[at], stats); };
  co_await for_many_nodes(context, nodes.size(), ask);
  if (!names.empty())  // the sums of other services are partial
    std::erase_if(stats.services, [&](const auto& sums) { return !names.contains(sums.first); });
  nlohmann::json json;
  json["Services"] = stats.services;
  json["Missing"] = nlohmann::json::array();
  for (const auto& missing : stats.missing) json["Missing"].push_back(missing.second);
  co_return Response::json(json_text(json));
}

}  // namespace

const Routes kServiceStatsRoutes = {
    {"GET", "/skep/v1/stats", &sum_services, Role::read, Fresh::required},
    {"GET", "/skep/v1/stats/node", &measure_services, Role::read},
};

}  // namespace skep::api
