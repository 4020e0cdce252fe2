// Measures the Pacer alone, on virtual time: no planner, TLS or sockets. Times are CPU times.
//
// Usage: bench_feed [NODES [OVERLAYS]]. Each node has 100 tasks, and each service 1 000. The
// services are spread over the overlays. Tasks arrive at 50 000 a second.
// SPDX-License-Identifier: Apache-2.0
#include <malloc.h>

#include <cstdio>
#include <ctime>
#include <random>

#include "core/store/store.hpp"
#include "daemon/manager/dispatch/pacer.hpp"

namespace skep::manager {
namespace {

struct FeedBench {
  void timed(const std::function<void()>& work) {
    const std::clock_t start = std::clock();
    work();
    const double ms = 1e3 * static_cast<double>(std::clock() - start) / CLOCKS_PER_SEC;
    total_ms += ms;
    longest_ms = std::max(longest_ms, ms);
  }
  void apply(std::vector<store::Change> changes) {
    const auto applied = rows.apply(++version, {model::WallTime{1}, std::move(changes), {}});
    timed([&] { pacer->follow(applied.changes); });
  }
  // Runs the turns of one Pacer::kPause. Returns false if no work remains.
  bool tick() {
    now += Pacer::kPause;
    while (true) {
      std::optional<std::chrono::milliseconds> pause;
      timed([&] { pause = pacer->run_batch(now); });
      if (notified.empty() && (!pause || pause->count() > 0)) return pause.has_value();
      for (const StreamId id : std::exchange(notified, {})) {
        ++items;
        bytes += pacer->take(id)->size();
        pacer->sent(id);
      }
    }
  }
  void report(const char* what) {
    while (tick()) continue;
    std::printf("%-22s %8.1f ms, longest %5.1f ms, %7zu items, %8zu KB\n", what, total_ms,
                longest_ms, items, bytes / 1000);
    total_ms = longest_ms = 0;
    items = bytes = 0;
  }
  void open_streams(const TopicDigests& held) {
    streams.clear();
    for (const model::Node& node : nodes) {
      const auto notify = [this, at = streams.size()] { notified.push_back(streams[at]); };
      streams.push_back(pacer->open(node.id, held, notify));
    }
  }
  void deploy(uint32_t number, model::NetworkId overlay) {
    const model::Service service{.id = {{random(), 1}}, .name = "web" + std::to_string(number)};
    std::vector<store::Change> changes = {
        store::SpecRow{{service.id, 1}, std::make_shared<const model::ServiceSpec>()},
        store::upsert(service)};
    for (uint32_t slot = 1; slot <= 1'000; ++slot) {
      model::Task task{{{random(), 1}}, {}, service.id, service.name, slot, 1};
      task.node = nodes[(number * 1'000 + slot) % nodes.size()].id;
      task.status = {.state = model::TaskState::running, .local_address = {slot}};
      if (overlay) task.addresses = {{overlay, {{number * 1'000 + slot}, 8}}};
      changes.push_back(store::upsert(task));
    }
    apply(std::move(changes));
    tick();
    tick();
  }

  void run(uint32_t node_count, uint32_t overlays) {
    pacer.emplace(rows, [] {});
    apply({store::upsert(model::Cluster{{{1, 1}}})});
    for (uint32_t number = 1; number <= node_count; ++number) {
      model::Node& node = nodes.emplace_back(model::Node{{{random(), 1}}});
      node.status = {.state = model::NodeState::ready,
                     .address = model::Ipv4{0x0a000000 + number}.str()};
      node.description.clear_tunnel = model::TunnelState::cut_off;  // so the node is probed
      apply({store::upsert(node)});
    }
    open_streams({});
    report("first sessions");
    for (uint32_t number = 0; number < node_count / 10; ++number)
      deploy(number, overlays ? model::NetworkId{{2, number % overlays}} : model::NetworkId());
    report("deploy");
    nodes[0].status.state = model::NodeState::down;
    apply({store::upsert(nodes[0])});
    report("a node dies");
    const size_t used = mallinfo2().uordblks;
    pacer.reset();
    std::printf("%zu bytes a task\n", (used - mallinfo2().uordblks) / (100 * node_count));
    malloc_trim(0);
    timed([this] { pacer.emplace(rows, [] {}); });
    report("a manager starts");
    EndpointFeed copy(rows);
    while (copy.index().busy()) copy.follow({});
    TopicDigests held = {{endpoints::kDirectory, copy.digest(endpoints::kDirectory)}};
    for (uint32_t number = 0; number < overlays; ++number)
      held[{{2, number}}] = copy.digest({{2, number}});
    open_streams(held);
    report("all sessions resume");
  }

  std::mt19937_64 random;
  store::Store rows;
  uint64_t version = 0;
  base::MonoTime now;
  std::vector<model::Node> nodes;
  std::optional<Pacer> pacer;
  std::vector<StreamId> streams;
  std::vector<StreamId> notified;
  // These measurements cover the time since the last report.
  double total_ms = 0;
  double longest_ms = 0;
  size_t items = 0;
  size_t bytes = 0;
};

}  // namespace
}  // namespace skep::manager

int main(int argc, char** argv) {
  const auto argument = [&](int at, uint32_t otherwise) {
    return at < argc ? static_cast<uint32_t>(std::stoul(argv[at])) : otherwise;
  };
  skep::manager::FeedBench().run(argument(1, 10'000), argument(2, 0));
}
