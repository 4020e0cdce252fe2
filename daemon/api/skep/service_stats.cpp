// Resource usage by service, for `skep stats`. GET /skep/v1/stats/node measures this node's
// containers for half a second. GET /skep/v1/stats calls that on the nodes with tasks, and sums up:
//
//   {"Services": {"web": {"Nodes": 2, "Tasks": 3, "NanoCPUs": ...}}, "Missing": [REASON..]}
//
// "Missing" lists the nodes that didn't answer. /stats/node returns only the "Services" object.
// Network traffic is counted since each task's start. With `service=NAME`, which may be repeated,
// only those services' nodes are asked. An unknown name is ignored, so that a client can keep
// polling after a service was removed.
//
// GET /skep/v1/load?node=ID.. or ?task=ID.. tells what whole machines or single tasks use now. It leaves out an
// unknown id, and calls GET /skep/v1/load/node on each node, which answers in the same form:
//
//   {ID: {"NanoCPUs": N, "MemoryBytes": N} or {"Error": REASON}}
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
#include "daemon/api/usage/machine_load.hpp"
#include "daemon/api/usage/stats_poll.hpp"
#include "daemon/api/views/container_view.hpp"
#include "daemon/base/async/sleep.hpp"
#include "daemon/base/clock.hpp"
#include "sdk/os/json.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::milliseconds kServiceStatsInterval{500};
constexpr size_t kNodeStatsBytesMax = 256 << 10;  // a thousand services

using UsageSums = std::map<std::string, ContainerUsage::Counters>;  // by a name or an id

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

// Sums the usage of the tasks among `containers` by their value of task_label().
asio::awaitable<Result<UsageSums>> measure_tasks(Context& context, ContainerRows containers,
                                                 std::string label) {
  std::map<std::string, std::pair<base::MonoTime, ContainerUsage>> first;  // by container
  UsageSums sums;
  const auto measure = [&] {
    for (const ContainerRow& container : containers) {
      const std::string name = task_label(*container, label);
      if (name.empty()) continue;
      const base::MonoTime time = base::mono_time();
      const std::optional<ContainerUsage> usage = read_container_usage(*container);
      if (!usage) continue;
      const auto [before, is_first] = first.try_emplace(container->id, time, *usage);
      if (is_first) continue;
      const std::chrono::duration<double> passed = time - before->second.first;
      add_task_usage(before->second.second, *usage, passed.count(), sums[name]);
    }
    return Status();
  };
  for (int reading = 0; reading < 2; ++reading) {
    if (reading > 0) co_await async::sleep_for(kServiceStatsInterval);
    SKEP_CO_TRY(co_await context.shared.kernel_reads.run(measure));
  }
  co_return sums;
}

Answer measure_services(Context& context, const Request&, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const UsageSums services,
                     co_await measure_tasks(context, context.containers.list(), "service.name"));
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
  UsageSums services;
  const auto add = [&services](const nlohmann::json& answer) {
    for (const auto& [service, counters] : answer.get<UsageSums>()) {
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

// --- load

constexpr size_t kLoadsAskedMax = 64;  // their nodes are asked within 0.4 s: see wait_to_ask()
constexpr size_t kLoadBytesMax = 512 * kLoadsAskedMax;
// `node ls` waits this long for a node that has died, until the leader has declared it down.
constexpr std::chrono::seconds kNodeLoadWait{1};
constexpr std::chrono::seconds kTaskLoadWait{3};

Answer own_load(Context& context, const Request& request, Exchange&) {
  const std::vector<std::string> tasks = request.query_values("task");
  UsageSums loads;
  if (tasks.empty()) {
    ContainerUsage::Counters& load = loads[context.control.membership().node.str()];
    load["NanoCPUs"] = context.shared.records.busy_nano_cpus;
    const auto read = [&load] {
      return read_memory_in_use().map([&load](uint64_t bytes) { load["MemoryBytes"] = bytes; });
    };
    SKEP_CO_TRY(co_await context.shared.kernel_reads.run(read));
  } else {
    ContainerRows containers = context.containers.list();
    std::erase_if(containers, [&](const ContainerRow& one) {
      return std::ranges::count(tasks, task_label(*one, "task.id")) == 0;
    });
    SKEP_CO_TRY_ASSIGN(loads, co_await measure_tasks(context, std::move(containers), "task.id"));
  }
  const nlohmann::json json = loads;
  co_return Response::json(json_text(json));
}

// What one node is asked. It can't speak for other ids than these.
struct LoadQuestion {
  std::string target = "/skep/v1/load/node?";
  std::vector<std::string> ids{};
};

nlohmann::json load_in(const nlohmann::json& answer, const std::string& id) {
  try {
    if (answer.is_object() && !answer.contains(id)) return {{"Error", "it doesn't run there"}};
    return {{"NanoCPUs", answer.at(id).at("NanoCPUs").get<uint64_t>()},
            {"MemoryBytes", answer.at(id).at("MemoryBytes").get<uint64_t>()}};
  } catch (const nlohmann::json::exception&) {
    return {{"Error", "its node's answer is malformed"}};
  }
}

asio::awaitable<void> ask_for_loads(Context& context, const Request& request, model::NodeId node,
                                    const LoadQuestion& question, nlohmann::json& loads) {
  for (const std::string& id : question.ids) loads[id]["Error"] = "no answer in time";
  const Result<std::string> body =
      co_await fetch_from_node(context, request, node, "GET", question.target, kLoadBytesMax);
  const nlohmann::json answer = parse_json(body.value_or(""));
  for (const std::string& id : question.ids) {
    if (body)
      loads[id] = load_in(answer, id);
    else
      loads[id]["Error"] = body.error().message;
  }
}

Answer gather_loads(Context& context, const Request& request, Exchange&) {
  SKEP_CO_TRY_ASSIGN(const store::View* store, need_store(context));
  const std::vector<std::string> nodes = request.query_values("node");
  const std::vector<std::string> tasks = request.query_values("task");
  if (context.scope && !nodes.empty())
    co_return fail(ErrorKind::denied, "a node's load is that of all stacks; name tasks");
  if ((!nodes.empty() && !tasks.empty()) || nodes.size() + tasks.size() > kLoadsAskedMax)
    co_return fail(ErrorKind::invalid,
                   "name either nodes or tasks, and at most " + std::to_string(kLoadsAskedMax));
  std::map<model::NodeId, LoadQuestion> questions;
  for (const std::string& id : nodes) {
    if (const auto node = store->node(model::NodeId::parse(id).value_or(model::NodeId())))
      questions[node->id].ids.push_back(id);
  }
  for (const std::string& id : tasks) {
    const auto task = store->task(model::TaskId::parse(id).value_or(model::TaskId()));
    if (!task || !task->node) continue;
    questions[task->node].ids.push_back(id);
    questions[task->node].target += "task=" + task->id.str() + "&";
  }
  nlohmann::json loads = nlohmann::json::object();
  const auto ask = [&](size_t at) {
    const auto one = std::next(questions.begin(), static_cast<ptrdiff_t>(at));
    return ask_for_loads(context, request, one->first, one->second, loads);
  };
  co_await for_many_nodes(context, questions.size(), ask,
                          tasks.empty() ? kNodeLoadWait : kTaskLoadWait);
  co_return Response::json(json_text(loads));
}

}  // namespace

const Routes kServiceStatsRoutes = {
    {"GET", "/skep/v1/load", &gather_loads, kStackRead},
    {"GET", "/skep/v1/load/node", &own_load, Role::read},
    {"GET", "/skep/v1/stats", &sum_services, kStackRead, Fresh::required},
    {"GET", "/skep/v1/stats/node", &measure_services, Role::read},
};

}  // namespace skep::api
