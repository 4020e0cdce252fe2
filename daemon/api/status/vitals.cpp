// A worker may lie, so its answer is bounded and checked.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/status/vitals.hpp"

#include <nlohmann/json.hpp>

#include "daemon/api/json_text.hpp"
#include "daemon/api/metrics/families.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "sdk/os/json.hpp"

namespace skep::status {
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Vitals, disk_percent, disk_trouble, drift, network_trouble,
                                   driver_trouble)
}

namespace skep::api {
namespace {

constexpr size_t kVitalsBytesMax = 4096;

status::Vitals parse_vitals(const Result<std::string>& body) {
  if (!body) return {body.error().message};
  try {
    return parse_json(*body).get<status::Vitals>();
  } catch (const nlohmann::json::exception&) {
    return {"its answer is malformed"};
  }
}

asio::awaitable<void> ask_vitals(Context& context, Role role, model::NodeId node,
                                 status::Vitals& vitals) {
  Request asker;
  asker.principal = {"the status", role};
  const Result<std::string> body = co_await fetch_from_node(
      context, asker, node, "GET", "/skep/v1/status/node", kVitalsBytesMax);
  vitals = parse_vitals(body);
}

}  // namespace

asio::awaitable<Result<Response>> own_vitals(Context& context, const Request&, Exchange&) {
  const manager::Membership membership = context.control.membership();
  status::Vitals vitals{.network_trouble = membership.network_trouble};
  if (membership.is_manager || membership.log_lost) vitals.disk_trouble = membership.error;
  vitals.drift = static_cast<int64_t>(context.control.figures().drift.open);
  vitals.driver_trouble = context.containers.runtime_problem();
  for (const NodeReadings::Driver& driver : read_drivers(context)) {
    if (vitals.driver_trouble.empty() && driver.needed && !driver.is_up())
      vitals.driver_trouble = driver.state.name + " isn't ready; see `skep plugin ls` there";
  }
  const Disks disks = co_await measure_disks(context);
  if (disks.empty()) co_return fail(ErrorKind::internal, "its disks can't be measured");
  for (const auto& [name, disk] : disks) {
    const int64_t size = std::max<int64_t>(1, disk.used_bytes + disk.free_bytes);
    vitals.disk_percent = std::max(vitals.disk_percent, disk.used_bytes * 100 / size);
  }
  const nlohmann::json json = vitals;
  co_return Response::json(json_text(json));
}

asio::awaitable<Result<NodeVitals>> gather_vitals(Context& context, Role role) {
  NodeVitals all;
  std::vector<model::NodeId> nodes;
  LargeRead read = co_await LargeRead::begin(context);
  SKEP_CO_TRY_ASSIGN(const store::View* store, read.store());
  if (!context.control.leader()) co_return all;
  const auto choose_nodes = [&] {
    store->each_node([&](const store::Row<model::Node>& node) {
      if (node->status.state != model::NodeState::ready) return;
      if (!node->manager && status::asks_only_managers(*store)) return;
      nodes.push_back(node->id);
      all[node->id].error = "it didn't answer in time";
    });
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(choose_nodes));
  const auto ask = [&](size_t at) {
    return ask_vitals(context, role, nodes[at], all.at(nodes[at]));
  };
  co_await for_many_nodes(context, nodes.size(), ask);
  co_return all;
}

}  // namespace skep::api
