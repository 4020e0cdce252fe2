// GET /metrics and GET /metrics/cadvisor, for Prometheus. The values are copied on the event loop,
// and formatted on a worker thread.
//
// A scrape matters most when something is broken. So it needs no leader, and leaves out metrics
// that a driver doesn't deliver in time.
// SPDX-License-Identifier: Apache-2.0
#include <filesystem>

#include "daemon/api/metrics/families.hpp"
#include "daemon/base/async/within.hpp"
#include "daemon/drivers/plugin.hpp"

namespace skep::api {
namespace {

constexpr std::chrono::seconds kBalancerWaitMax{3};
// The load balancer can't apply changes while it counts its connections, so its traffic statistics
// are cached. The cache time is the duration of the last fetch times this factor: 5 s after a fetch
// of 100 ms.
constexpr int kBalancerRest = 50;

asio::awaitable<void> refresh_traffic(Context& context) {
  const base::MonoTime began = base::mono_time();
  if (began < context.shared.records.traffic_due) co_return;
  auto traffic = co_await async::within(kBalancerWaitMax, context.control.traffic());
  context.shared.records.traffic = std::move(traffic).value_or(netcheck::Traffic());
  context.shared.records.traffic_due = began + kBalancerRest * (base::mono_time() - began);
}

NodeReadings read_node(Context& context, Disks disks) {
  return {context.options.version,        context.control.membership(),
          context.control.metrics(),      context.shared.records.loop_lag,
          context.shared.records.traffic, std::move(disks),
          context.containers.list(),      read_drivers(context)};
}

Answer expose(LargeRead& read, std::function<void(Exposition&)> fill) {
  Response response;
  response.content_type = "text/plain; version=0.0.4; charset=utf-8";
  const auto write = [&] {
    Exposition out;
    fill(out);
    response.body = out.text();
    return Status();
  };
  SKEP_CO_TRY(co_await read.run(write));
  co_return response;
}

Answer scrape_node(Context& context, const Request&, Exchange&) {
  const async::NameLocks::Guard alone = co_await context.shared.records.scrapes.hold("node");
  co_await refresh_traffic(context);
  Disks disks = co_await measure_disks(context);
  LargeRead read = co_await LargeRead::begin(context);
  const NodeReadings node = read_node(context, std::move(disks));
  const Result<const store::View*> store = read.store();
  const auto fill = [&](Exposition& out) {
    add_node_metrics(out, node);
    if (store && node.metrics.manager && node.metrics.manager->leads)
      add_cluster_metrics(out, **store);
  };
  co_return co_await expose(read, fill);
}

Answer scrape_containers(Context& context, const Request&, Exchange&) {
  const async::NameLocks::Guard alone = co_await context.shared.records.scrapes.hold("containers");
  LargeRead read = co_await LargeRead::begin(context);
  const ContainerRows containers = context.containers.list();
  const model::WallTime now = context.options.now();
  const auto fill = [&](Exposition& out) { add_container_metrics(out, containers, now); };
  co_return co_await expose(read, fill);
}

}  // namespace

std::vector<NodeReadings::Driver> read_drivers(Context& context) {
  std::vector<NodeReadings::Driver> all;
  auto spare = context.drivers.balancers();
  if (spare.erase(context.drivers.lb_choice().name) == 0) spare.clear();
  for (const drivers::DriverState& state : context.drivers.states()) {
    all.push_back({state, !spare.contains(state.name)});
    if (const Result<drivers::Plugin*> plugin = context.drivers.plugin(state.name))
      all.back().operations = (*plugin)->metrics().operations();
  }
  return all;
}

const Routes kMetricsRoutes = {
    {"GET", "/metrics", &scrape_node, Role::read},
    {"GET", "/metrics/cadvisor", &scrape_containers, Role::read},
};

// Measures the used and free space of the node's disks. As in `df`, the blocks that are reserved
// for root count as neither.
asio::awaitable<Disks> measure_disks(Context& context) {
  constexpr std::chrono::seconds kRuntimeWaitMax{1};
  Disks disks;
  std::filesystem::space_info data{};
  const auto measure = [&data, folder = context.options.data_dir] {
    data = std::filesystem::space(folder);
    return Status();
  };
  if (co_await context.shared.kernel_reads.run(measure)) {
    disks["data"] = {static_cast<int64_t>(data.capacity - data.free),
                     static_cast<int64_t>(data.available)};
  }
  const auto space = co_await async::within(kRuntimeWaitMax, context.images.content().space());
  if (space && *space) disks["images"] = **space;
  co_return disks;
}

}  // namespace skep::api
