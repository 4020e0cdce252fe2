// Measures one real node, with real drivers and a real container, that is told of a large cluster.
//
// There are 10 000 nodes, 1 000 published services (one with 100 000 tasks), and an overlay
// of 60 000 tasks. other_nodes.sh answers for all of them. CPU time is this process's, which
// includes the drivers and their work in the kernel, but not skep-dns.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>
#include <cstdio>
#include <ctime>
#include <random>

#include "tests/integration/agent/node.hpp"

namespace skep::agent::test {
namespace {

using namespace endpoints;
using namespace std::chrono_literals;

constexpr Topic kIngress{{1, 1}};
constexpr Topic kOverlay{{2, 2}};
constexpr uint32_t kOverlayFirst = 0x0a400000;  // 10.64.0.0
constexpr uint32_t kNodesFirst = 0xc6120001;    // 198.18.0.1

double ms_of(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return static_cast<double>(time.tv_sec) * 1e3 + static_cast<double>(time.tv_nsec) / 1e6;
}

struct LargeCluster {
  NodeEntry add_node() {
    const auto number = static_cast<uint32_t>(nodes.size());
    return nodes.emplace_back(NodeEntry{{{random(), random()}}, {kNodesFirst + number}});
  }

  Change directory() {
    NetworkEntry overlay{{.id = kOverlay,
                          .spec = {"app"},
                          .subnet = {{kOverlayFirst}, 16},
                          .gateway = {kOverlayFirst + 1},
                          .vxlan_id = 4097},
                         4789};
    overlay.spec.driver = "overlay";
    const NetworkEntry ingress{{.id = kIngress,
                                .spec = {"ingress"},
                                .ingress = true,
                                .subnet = kUnusedSubnet,
                                .gateway = self.address},
                               4790};
    Change change{kDirectory, true, {self, overlay, ingress}};
    while (nodes.size() < 10'000) {
      NodeEntry other = add_node();
      other.probed_clear = true;
      change.upsert.emplace_back(other);
    }
    return change;
  }

  // Service N is "sN", with the port 10000 + N or a virtual IP. Service 0 has `most` tasks.
  Change services(Topic topic, uint32_t most, uint32_t replicas) {
    Change change{topic, true};
    uint32_t address = kOverlayFirst + 2048;
    for (uint32_t number = 0; number < 1'000; ++number) {
      ServiceEntry service{{{3, number}}, {"s" + std::to_string(number)}};
      if (topic == kIngress)
        service.ports = {{.target = 80, .published = static_cast<uint16_t>(10'000 + number)}};
      if (topic == kOverlay) service.virtual_ip = {kOverlayFirst + 256 + number};
      change.upsert.emplace_back(service);
      for (uint32_t slot = 0; slot < (number == 0 ? most : replicas); ++slot) {
        const model::TaskId id{{random(), random()}};
        change.upsert.emplace_back(TaskEntry{id,
                                             service.id,
                                             service.names[0] + "." + id.str(),
                                             nodes[random() % nodes.size()],
                                             {address++},
                                             true});
      }
    }
    return change;
  }

  // Prints the cost of one of `count` steps. A step ends when the process has been idle for
  // `quiet`.
  void measure(const std::string& what, size_t count, std::chrono::milliseconds quiet,
               const std::function<void(size_t)>& step) {
    const auto cpu_ms = [] { return ms_of(CLOCK_PROCESS_CPUTIME_ID); };
    const auto busy = boost::asio::make_work_guard(node.loop);
    const double began = cpu_ms();
    double longest = 0;
    const auto timed = [&longest](const std::function<void()>& work) {
      const double before = ms_of(CLOCK_THREAD_CPUTIME_ID);
      work();
      longest = std::max(longest, ms_of(CLOCK_THREAD_CPUTIME_ID) - before);
    };
    node.loop.restart();
    for (size_t at = 0; at < count; ++at) {
      timed([&] { step(at); });
      double before = 0;
      do {
        before = cpu_ms();
        const auto end = std::chrono::steady_clock::now() + quiet;
        while (std::chrono::steady_clock::now() < end) timed([&] { node.loop.run_one_until(end); });
      } while (cpu_ms() - before > static_cast<double>(quiet.count()) / 20);
    }
    std::printf("%-48s %9.2f ms of CPU, longest handler %7.1f ms\n", what.c_str(),
                (cpu_ms() - began) / static_cast<double>(count), longest);
    std::fflush(stdout);
  }

  void tell(Change change) {
    NetworkChanges update{self.id, {kIngress, kOverlay}};
    update.changes.push_back(std::move(change));
    node.agent->take(update);
  }

  // Measures a topic's full state, and returns 60 tasks of its large service and 30 of a small one.
  std::vector<Entry> load(const std::string& what, Change change) {
    std::vector<Entry> sample(change.upsert.begin() + 1, change.upsert.begin() + 61);
    sample.insert(sample.end(), change.upsert.end() - 30, change.upsert.end());
    measure(what, 1, 500ms, [&](size_t) { tell(std::move(change)); });
    return sample;
  }

  void end_tasks(const std::string& where, Topic topic, const std::vector<Entry>& sample) {
    const auto end = [&](size_t at) { tell({topic, false, {}, {key_of(sample[at])}}); };
    measure(where + ": a task of the large service ends", 60, 20ms, end);
    measure(where + ": a task of a small service ends", 25, 20ms, [&](size_t at) { end(60 + at); });
  }

  static void check_requests() {
    const std::string get = " timeout 3 busybox wget -qO- http://";
    const std::string in_task = "nsenter -t $(pgrep -f '^/bin/sleep 9999') -n -m busybox";
    for (const char* port : {"10000", "10999"})
      CHECK(Node::shell("ip netns exec nodes" + get + "192.0.2.1:" + port) == "far");
    for (const char* name : {"s0", "s999", "tasks.s0"})
      CHECK(Node::shell(in_task + get + name) == "far");
  }

  Node node;
  std::mt19937_64 random{1};
  const NodeEntry self{{{9, 9}}, {0xc0000201}};
  std::vector<NodeEntry> nodes;
};

TEST_CASE_METHOD(LargeCluster, "a node of a large cluster serves ports, virtual IPs and names") {
  REQUIRE((std::getenv("BALANCER") && std::getenv("REPLICAS")));
  const auto replicas = static_cast<uint32_t>(std::stoul(std::getenv("REPLICAS")));
  REQUIRE(Node::shell("bash " SKEP_OTHER_NODES) == "");
  node.start_agent(std::getenv("BALANCER"));
  measure("all nodes arrive", 1, 500ms, [&](size_t) { tell(directory()); });
  const auto published =
      load("all published services arrive", services(kIngress, 100'000, replicas));
  const auto attached = load("the overlay's endpoints arrive", services(kOverlay, 30'000, 30));
  AssignedTask task = node.task(1, "trap exit TERM; /bin/sleep 9999 & wait");
  model::TaskSpec spec = *task.spec;
  spec.networks = {{kOverlay.str()}};
  task.spec = std::make_shared<const model::TaskSpec>(spec);
  task.task.addresses = {{kOverlay, {{kOverlayFirst + 2}, 16}}};
  measure("the first task joins the overlay", 1, 2s, [&](size_t) { node.assign({task}); });
  REQUIRE(node.is(task, model::TaskState::running));
  check_requests();

  end_tasks("ports", kIngress, published);
  end_tasks("overlay", kOverlay, attached);
  measure("a node goes down", 20, 20ms, [&](size_t at) {
    tell({kDirectory, false, {nodes[at + 1]}});
  });
  measure("a node joins", 5, 200ms, [&](size_t) { tell({kDirectory, false, {add_node()}}); });
  measure("a node is removed", 2, 200ms, [&](size_t at) {
    tell({kDirectory, false, {}, {nodes[10'000 + at].id.bits}});
  });
  measure("10 idle seconds between audits", 1, 10s, [](size_t) {});
  std::optional<netcheck::NodeReport> report;
  measure("net check", 1, 1s, [&](size_t) {
    boost::asio::co_spawn(node.loop, node.agent->check_networks(),
                          [&](std::exception_ptr, netcheck::NodeReport found) { report = found; });
  });
  REQUIRE(node.until([&] { return report.has_value(); }));
  for (const netcheck::Finding& one : report->findings)
    CHECK(one.text == "it knows too many tasks to compare them with the store");
  check_requests();
  std::puts(Node::shell("grep -E 'VmRSS|VmHWM' /proc/$PPID/status").c_str());
}

}  // namespace
}  // namespace skep::agent::test
