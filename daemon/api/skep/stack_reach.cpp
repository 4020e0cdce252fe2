// A node gets changes in their order, so the stack's newest tasks and one port of each service speak for all.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/skep/stack_reach.hpp"

#include <algorithm>

#include "core/allocator/networks.hpp"
#include "core/base/text.hpp"
#include "core/model/limits.hpp"
#include "core/requests/stack_requests.hpp"
#include "daemon/agent/networks/networks.hpp"
#include "daemon/api/remote/node_client.hpp"
#include "daemon/base/async/sleep.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::seconds kReachWait{5};
constexpr std::chrono::milliseconds kReachPause{5};
constexpr size_t kBackendsNamedMax = 24, kSlotsSampledMax = 64;

// The query that names what the nodes must lead to; empty if there is nothing.
std::string reach_query(const store::View& store, const std::string& stack) {
  const store::Row<model::Network> ingress = allocator::ingress_network(store);
  std::multimap<model::WallTime, std::string, std::greater<>> newest;
  std::string backends, ports;
  for (const auto& [name, service] : requests::read_stack(store, stack).services) {
    store::Row<model::Task> last;
    std::optional<model::Slot> slot;
    for (size_t read = 0; read < kSlotsSampledMax && (slot = store.next_slot(service->id, slot));
         ++read) {
      store.each_task_of_slot(service->id, *slot, [&](const store::Row<model::Task>& task) {
        if (task->wanted() && task->status.state == model::TaskState::running &&
            (!last || last->status.applied_at < task->status.applied_at))
          last = task;
      });
    }
    // A program that isn't meant to stay may end while the nodes are asked.
    const auto restart = store.spec_of(*service)->task.restart.value_or(model::RestartPolicy());
    if (!last || service->job ||
        (service->ports.empty() && restart.condition != model::RestartCondition::any))
      continue;
    const auto add = [&](model::NetworkId network) {
      newest.emplace(last->status.applied_at, network.str() + ":" + last->id.str());
    };
    for (const model::NetworkAddress& address : last->addresses) add(address.network);
    if (!ingress || service->ports.empty() || !last->status.local_address) continue;
    add(ingress->id);
    if (const model::PortConfig& port = service->ports.back();
        port.protocol == model::PortProtocol::tcp && port.relay_for == 0)
      model::append_item(ports, ",", std::to_string(port.published));
  }
  for (auto one = newest.begin();
       one != newest.end() && std::distance(newest.begin(), one) < ptrdiff_t{kBackendsNamedMax};
       ++one)
    model::append_item(backends, ",", one->second);
  return backends.empty() ? "" : "backends=" + backends + "&ports=" + ports;
}

}  // namespace

asio::awaitable<std::vector<std::string>> await_reach(Context& context, std::string stack) {
  std::vector<std::string> warnings;
  const Result<const store::View*> store = need_store(context);
  const std::string query = store ? reach_query(**store, stack) : "";
  if (query.empty()) co_return warnings;
  std::vector<store::Row<model::Node>> nodes;
  (*store)->each_node([&](const store::Row<model::Node>& node) {
    if (node->status.state == model::NodeState::ready && nodes.size() < model::kNodesAskedMax)
      nodes.push_back(node);
  });
  Context whole = context;
  whole.scope = nullptr;
  Request asker;
  asker.principal = {"skepd", model::Role::admin};
  const auto ask = [&](size_t index) -> asio::awaitable<void> {
    const Result<std::string> answer =
        co_await fetch_from_node(whole, asker, nodes[index]->id, "GET",
                                 "/skep/v1/net/reach?" + query, 1024, NodeInErrors::omitted);
    if (!answer)
      warnings.push_back(nodes[index]->shown_name() +
                         " may not lead to the new tasks yet: " + answer.error().message);
  };
  co_await for_many_nodes(whole, nodes.size(), ask);
  co_return warnings;
}

Answer confirm_reach(Context& context, const Request& request, Exchange&) {
  std::vector<std::pair<model::NetworkId, model::TaskId>> backends;
  std::vector<model::Port> ports;
  for (const std::string& one : model::split(request.query_value("backends"), ',')) {
    const auto network = model::NetworkId::parse(one.substr(0, one.find(':')));
    const auto task = model::TaskId::parse(one.substr(one.find(':') + 1));
    if (!network || !task)
      co_return fail(ErrorKind::invalid, "query backends: expected NETWORK:TASK, with commas");
    backends.emplace_back(*network, *task);
  }
  for (const std::string& one : model::split(request.query_value("ports"), ',')) {
    const std::optional<uint16_t> number = model::parse_number<uint16_t>(one);
    if (!number && !one.empty())
      co_return fail(ErrorKind::invalid, "query ports: expected numbers, with commas");
    if (number) ports.push_back({*number});
  }
  const agent::Networks& networks = context.networks;
  const auto is_reached = [&] {
    return std::ranges::all_of(ports, [&](model::Port port) { return networks.publishes(port); }) &&
           std::ranges::all_of(
               backends, [&](const auto& one) { return networks.leads_to(one.first, one.second); });
  };
  for (const base::MonoTime end = base::mono_time() + kReachWait; !is_reached();) {
    if (base::mono_time() >= end) co_return fail(ErrorKind::unavailable, "see `skep net check`");
    co_await async::sleep_for(kReachPause);
  }
  co_return Response::text("");
}

}  // namespace skep::api
