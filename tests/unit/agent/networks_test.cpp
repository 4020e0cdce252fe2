// Tests how the agent applies the endpoint feed to drivers and names, and when a task counts as
// running.
// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <sched.h>
#include <unistd.h>

#include <boost/asio/ip/tcp.hpp>
#include <catch2/catch.hpp>
#include <filesystem>
#include <thread>

#include "core/rules/network_attachments.hpp"
#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/standalone/standalone_container.hpp"
#include "tests/unit/agent/networked_node.hpp"

namespace skep::agent::test {
namespace {

using Addresses = std::set<std::string>;
using boost::asio::ip::tcp;

TEST_CASE_METHOD(NetworkedNode,
                 "an overlay is created with its first task and removed with its last") {
  start();
  CHECK(overlay.networks == Addresses{net.str()});
  CHECK(overlay.nodes.entries.size() == 2);
  CHECK(peers().entries.at(remote.id.str()).node_address == "192.0.2.2");
  CHECK(world.last(task).reserves_addresses);
  CHECK(resolver.clients.size() == 1);
  world.runtime.end(World::id(task), 1);
  REQUIRE(world.until([&] { return !world.last(task).reserves_addresses; }));
  CHECK(overlay.endpoints.empty());
  CHECK(balancer.attached.empty());
  CHECK(resolver.clients.empty());
  CHECK(world.until([&] { return overlay.networks.empty() && balancer.scopes.empty(); }));
}

TEST_CASE_METHOD(NetworkedNode,
                 "a withdrawn task loses its names at once and its flows when it exits") {
  start();
  CHECK(resolver.lookup("www") == Addresses{"10.0.1.2"});
  CHECK(resolver.lookup("tasks.web") == Addresses{"10.0.1.4"});
  remote.serves = false;
  tell({net, false, {remote}});
  CHECK(resolver.lookup("tasks.web").empty());
  CHECK(resolver.lookup("web.2") == Addresses{"10.0.1.4"});
  REQUIRE(world.until([&] { return backends().at(0).draining; }));
  CHECK(balancer.cuts.empty());
  tell({net, false, {}, {remote.id.bits}});
  REQUIRE(world.until([&] { return balancer.cuts.contains(remote.id.str()); }));
  CHECK(backends().empty());
  CHECK(peers().last.remove == std::vector{remote.id.str()});
}

TEST_CASE_METHOD(NetworkedNode, "without a virtual IP a service's name resolves to its tasks") {
  start();
  service.virtual_ip = {};
  tell({net, false, {service}});
  CHECK(resolver.lookup("web") == Addresses{"10.0.1.4"});
  CHECK(world.until([&] { return overlay.vips.entries.empty(); }));
}

TEST_CASE_METHOD(NetworkedNode,
                 "a restarted agent leaves the drivers alone until it receives the feed") {
  start();
  world.stop_agent();
  const int64_t before = peers().generation;
  resolver.clients.clear();
  resolver.drops = 0;
  world.start_agent();
  world.loop.poll();
  CHECK(peers().generation == before);
  CHECK(backends().size() == 1);
  CHECK(resolver.drops == 0);
  remote.address = ip("10.0.1.9");
  connect();
  REQUIRE(world.until([&] { return resolver.drops > 0; }));
  CHECK(resolver.clients.size() == 1);
  CHECK(backends().at(0).address == "10.0.1.9");
}

TEST_CASE_METHOD(NetworkedNode, "behind NAT the drivers know this node by its local address") {
  const auto local = std::make_shared<model::Ipv4>(ip("172.16.0.5"));
  world.local_address = [local](model::Ipv4) { return *local; };
  start();
  const auto listed = [&] { return overlay.nodes.entries.at(self.id.str()).address; };
  CHECK(listed() == "172.16.0.5");
  const endpoints::TaskEntry own{task.task.id, service.id, "web.1", self, ip("10.0.1.3"), true};
  remote.node.address = *local;  // its task must not pass for a local one
  tell({net, true, {service, own, remote}});
  REQUIRE(
      world.until([&] { return backends().size() == 1 && backends()[0].address == "10.0.1.3"; }));
  CHECK(backends()[0].node_address == "172.16.0.5");
  *local = ip("172.16.0.6");
  CHECK(world.until([&] { return listed() == "172.16.0.6" && backends().size() == 2; }));
}

TEST_CASE_METHOD(NetworkedNode, "a node that the leader sees at a foreign address is behind NAT",
                 "[endurance]") {
  world.local_address = [own = self.address](model::Ipv4) { return own; };
  start();
  const auto behind_nat = [&] { return overlay.nodes.entries.at(self.id.str()).behind_nat; };
  CHECK(!behind_nat());
  model::Node row;
  row.status.address = "198.51.100.100";
  world.agent->take_row(row);
  CHECK(world.until(behind_nat));
}

TEST_CASE_METHOD(NetworkedNode, "a network that becomes encrypted has inner addresses only") {
  start();
  const auto reported = [&] { return world.agent->description({}).public_key; };
  CHECK(reported() == self.id.str() + "/0");
  endpoints::NodeEntry keyed = self;
  keyed.inner_address = ip("241.0.0.1");
  keyed.key_generation = 1;
  const endpoints::NetworkEntry secret{{.id = net, .spec = {"app"}}, 4789, true};
  tell({endpoints::kDirectory, false, {keyed, secret}});
  REQUIRE(world.until([&] { return overlay.inner_addresses[net.str()] == "241.0.0.1"; }));
  CHECK(reported() == self.id.str() + "/1");
  CHECK(world.until([&] { return peers().entries.empty() && backends().empty(); }));
  remote.node.inner_address = ip("241.0.0.2");
  tell({net, false, {remote}});
  REQUIRE(world.until([&] { return backends().size() == 1; }));
  CHECK(backends()[0].node_address == "241.0.0.2");
  CHECK(peers().entries.at(remote.id.str()).node_address == "241.0.0.2");
}

TEST_CASE_METHOD(NetworkedNode, "a node that can't encrypt rejects the task with the reason") {
  overlay.encryption_error = "it has no WireGuard";
  world.start_agent();
  const endpoints::NetworkEntry secret{{.id = net, .spec = {"app"}}, 4789, true};
  tell({endpoints::kDirectory, true, {self, secret}});
  tell({net, true, {service, remote}});
  world.bring_up({task}, TaskState::rejected);
  CHECK_THAT(world.last(task).error(), Catch::EndsWith("network app: it has no WireGuard"));
  CHECK(overlay.networks.empty());
  CHECK(world.agent->description({}).public_key.empty());
}

TEST_CASE_METHOD(NetworkedNode, "a node that can't encrypt its published ports says why, once") {
  overlay.encryption_error = "it has no WireGuard";
  overlay.drift = [this]() -> Result<std::vector<std::string>> {
    if (overlay.networks.empty()) return fail(ErrorKind::not_found, "there is no such network");
    return {};
  };
  world.start_agent();
  publish(8080);
  const endpoints::NetworkEntry ports{
      {.id = ingress, .spec = {"ingress"}, .ingress = true}, 4790, true};
  tell({endpoints::kDirectory, true, {self, ports}});
  tell({ingress, true, published});
  world.run(world.agent->probe_nodes());
  CHECK(world.agent->tunnel_error() == overlay.encryption_error);
  CHECK(world.agent->description({}).error == overlay.encryption_error);
  const netcheck::NodeReport report = world.run(world.agent->check_networks());
  REQUIRE(report.findings.size() == 1);
  CHECK(report.findings[0].text == overlay.encryption_error);
}

TEST_CASE_METHOD(NetworkedNode, "drivers that are behind or ahead get the full state") {
  start();
  peers() = {.generation = GENERATE(0, 1 << 30)};
  remote.serves = false;
  tell({net, false, {remote}});
  CHECK(world.until([&] { return peers().entries.size() == 1; }));
  balancer.scopes.clear();
  balancer.attached.clear();
  balancer.source();  // its process was started again
  CHECK(world.until([&] { return balancer.attached.size() == 1 && backends().size() == 1; }));
}

TEST_CASE_METHOD(NetworkedNode,
                 "the audit restores what a balancer has lost, without being asked") {
  world.audit_period = std::chrono::milliseconds(5);
  start();
  balancer.scopes.clear();
  balancer.attached.clear();
  CHECK(world.until([&] { return balancer.attached.size() == 1 && backends().size() == 1; }));
}

TEST_CASE_METHOD(NetworkedNode, "a check names drift, and the next one lists it as repaired") {
  start();
  world.network.endpoints.clear();
  world.network.drift = [&] {
    return std::vector<std::string>(1 - world.network.endpoints.size(), "eth0 is gone");
  };
  resolver.drift = {"no rules"};
  CHECK(world.run(world.agent->check_networks()).findings ==
        std::vector<netcheck::Finding>{{"", "no rules"}, {"bridge", "eth0 is gone"}});
  const netcheck::NodeReport next = world.run(world.agent->check_networks());
  CHECK(next.findings.size() == 2);
  for (const auto& one : next.findings) CHECK(one.state == netcheck::Finding::State::repaired);
}

TEST_CASE_METHOD(NetworkedNode,
                 "neither a transient difference nor an unavailable driver counts as drift") {
  start();
  size_t differences = 1;
  overlay.drift = [&] {
    return std::vector<std::string>(std::exchange(differences, 0), "no eth1");
  };
  world.network.drift = [] { return fail(ErrorKind::unavailable, "away"); };
  CHECK(world.run(world.agent->check_networks()).findings ==
        std::vector<netcheck::Finding>{{"bridge", "away", netcheck::Finding::State::unchecked}});
}

TEST_CASE_METHOD(NetworkedNode, "a repair doesn't bring back a task that is being released") {
  start();
  int checks = 0;
  overlay.drift = world.network.drift = [&] {
    if (++checks == 4) world.runtime.end(World::id(task), 1);  // the last one before the repair
    return std::vector<std::string>{"broken"};
  };
  world.run(world.agent->check_networks());
  REQUIRE(world.until([&] { return !world.last(task).reserves_addresses; }));
  world.run(world.agent->check_networks());
  world.stop_agent();
  CHECK(world.network.endpoints.empty());
  CHECK(overlay.endpoints.empty());
  CHECK(overlay.networks.empty());
}

TEST_CASE_METHOD(NetworkedNode,
                 "a task waits and shows the driver's error while its network fails") {
  overlay.refusal = "no VXLAN";
  world.start_agent();
  connect();
  CHECK(world.shows(task, "network app: no VXLAN"));
  overlay.refusal.clear();
  CHECK(world.is(task, TaskState::running));
}

// Regression: an update stopped a serving task for one that needed 20 s to listen.
TEST_CASE_METHOD(NetworkedNode,
                 "a task that doesn't listen is reported, and an update waits longer for it") {
  world.listen_wait_max = std::chrono::milliseconds(1);
  task.task.made_for.rollout = GENERATE(false, true);
  publish(8080);
  world.start_agent();
  connect();
  if (task.task.made_for.rollout) {
    REQUIRE(world.is(task, TaskState::starting));
    world.loop.restart();
    world.loop.run_for(std::chrono::milliseconds(200));
    CHECK(world.last(task).state == TaskState::starting);
    CHECK(world.until([&] {
      return world.last(task).message == "waiting up to 60 s for a listener on container port 80";
    }));
  } else {
    REQUIRE(world.is(task, TaskState::running));
    CHECK(world.last(task).error() ==
          "listened on none of its published ports (container port 80)");
  }
}

TEST_CASE_METHOD(NetworkedNode, "a task with a published port runs only once it listens") {
  publish(8080);
  world.start_agent();
  connect();
  REQUIRE(world.until([&] { return world.runtime.starts == 1; }));
  world.loop.poll();
  CHECK(world.last(task).state == TaskState::starting);
  SECTION("it listens") {
    std::optional<tcp::acceptor> server;
    const int netns = open((world.folder + "/run/netns/" + task.task.id.str()).c_str(), O_RDONLY);
    std::thread([&] {
      if (setns(netns, CLONE_NEWNET) == 0) server.emplace(world.loop, tcp::endpoint(tcp::v4(), 80));
    }).join();
    close(netns);
    CHECK(world.is(task, TaskState::running));
  }
  SECTION("it fails first") {
    world.runtime.end(World::id(task), 1);
    REQUIRE(world.is(task, TaskState::failed));
    for (const TaskReport& one : world.reports) CHECK(one.status.state != TaskState::running);
  }
}

TEST_CASE_METHOD(NetworkedNode,
                 "a peer that never reads holds an ended task's network only so long") {
  world.linger_max = std::chrono::milliseconds(300);
  start();
  tcp::socket peer(world.loop);
  const int netns = open((world.folder + "/run/netns/" + task.task.id.str()).c_str(), O_RDONLY);
  std::thread([&] {
    if (setns(netns, CLONE_NEWNET) != 0 || std::system("ip address add 192.0.2.9 dev lo") != 0)
      return;
    tcp::acceptor server(world.loop, {boost::asio::ip::make_address("192.0.2.9"), 80});
    peer.connect(server.local_endpoint());
    tcp::socket writer = server.accept();
    const std::string block(1 << 16, 'x');
    while (send(writer.native_handle(), block.data(), block.size(), MSG_DONTWAIT) > 0) {
    }
  }).join();
  close(netns);
  REQUIRE(peer.is_open());
  const auto begun = std::chrono::steady_clock::now();
  world.runtime.end(World::id(task), 0);
  REQUIRE(world.is(task, TaskState::complete));
  CHECK(world.last(task).reserves_addresses);
  REQUIRE(world.until([&] { return !world.last(task).reserves_addresses; }));
  CHECK(std::chrono::steady_clock::now() - begun >= world.linger_max);
}

TEST_CASE_METHOD(NetworkedNode, "a backend gets its stop signal only after the drain period") {
  task.service_labels["skep.drain-time"] = "400ms";
  start();
  const auto begun = std::chrono::steady_clock::now();
  world.assign({});
  REQUIRE(world.until([&] { return world.runtime.stop_grace_ms >= 0; }));
  CHECK(std::chrono::steady_clock::now() - begun >= std::chrono::milliseconds(400));
}

TEST_CASE_METHOD(NetworkedNode, "a task drains even if its service is removed") {
  task.service_labels["skep.drain-time"] = "1s";
  start();
  task.task.desired = TaskState::remove;
  world.assign({task});
  const auto begun = std::chrono::steady_clock::now();
  tell({net, true, {}});
  REQUIRE(world.until([&] { return world.runtime.stop_grace_ms >= 0; }));
  CHECK(std::chrono::steady_clock::now() - begun >= std::chrono::milliseconds(900));
}

TEST_CASE_METHOD(NetworkedNode,
                 "a node without networks guards the tunnels before its first task") {
  task.task.addresses.clear();
  start();
  CHECK(overlay.networks.empty());
  CHECK(overlay.nodes.entries.at(remote.node.id.str()).tunnel_ports ==
        std::vector<int64_t>{4789, 4790});
  overlay.nodes.entries.clear();
  overlay.drift = [&] { return std::vector<std::string>(overlay.nodes.entries.empty(), "gone"); };
  CHECK(world.run(world.agent->check_networks()).findings.size() == 1);
  CHECK(world.until([&] { return overlay.nodes.entries.size() == 2; }));
}

TEST_CASE_METHOD(NetworkedNode, "a port yields a process's addresses until that has gone",
                 "[endurance]") {
  world.listen_wait_max = std::chrono::milliseconds(1);
  const model::Port port{8080};
  const auto balanced = [&] { return balancer.scopes["ingress"].entries[service.id.str()]; };
  reservations.strangers[port].insert(ip("0.0.0.0"));
  publish(port.number);
  start();
  REQUIRE(world.until([&] { return balanced().closed_ports.size() == 1; }));
  CHECK(reservations.held.contains(port));
  reservations.strangers[port] = {ip("127.0.0.1")};
  REQUIRE(world.until([&] { return balanced().ports.size() == 1; }));
  CHECK(balanced().ports[0].except == std::vector<std::string>(1, "127.0.0.1"));
  reservations.strangers.clear();
  REQUIRE(world.until([&] { return balanced().ports.at(0).except.empty(); }));
  // From now on a change of backends doesn't wait for the sockets.
  const int applies = reservations.applies;
  tell({ingress, false, {remote}});
  REQUIRE(world.until([&] { return balanced().backends.size() == 1; }));
  CHECK(reservations.applies == applies);
}

TEST_CASE_METHOD(NetworkedNode, "a node that leaves keeps no published port and no network") {
  world.listen_wait_max = std::chrono::milliseconds(1);
  publish(8080);
  start();
  REQUIRE(world.until([&] { return balancer.scopes.contains("ingress"); }));
  CHECK(world.run(world.agent->remove_all(std::chrono::seconds(5))));
  CHECK(balancer.scopes.empty());
  CHECK(reservations.held.empty());
  CHECK(overlay.networks.empty());
  CHECK(overlay.nodes.entries.empty());
  CHECK(world.agent->resources().networks.cluster_networks().empty());
}

TEST_CASE_METHOD(NetworkedNode, "the old balancer is released only when the new one is complete") {
  world.listen_wait_max = std::chrono::milliseconds(1);
  publish(8080);
  start();
  REQUIRE(world.until([&] { return balancer.scopes.size() == 2; }));
  CHECK_FALSE(second.source);
  int releases = 0;
  balancer.before_release = [&] {
    ++releases;
    CHECK(second.scopes.size() == 2);
    CHECK(second.attached.size() == 2);    // the task and the node
    CHECK(balancer.attached.size() == 2);  // it can only detach what it knows
    return Status();
  };
  chosen = &second;
  const auto restart = [&] {
    world.stop_agent();
    balancer.attached.clear();
    second.refusal.clear();
    world.start_agent();
    CHECK_FALSE(world.run(world.agent->swap_balancer()));
    connect();
    CHECK(world.until([&] { return !balancer.source; }));
  };
  SECTION("on reload") {
    CHECK(world.run(world.agent->swap_balancer()));
  }
  SECTION("on a restart with another balancer") {
    restart();
  }
  SECTION("on a restart in the middle of the swap") {
    second.refusal = "not yet";
    CHECK_FALSE(world.run(world.agent->swap_balancer()));
    restart();
  }
  CHECK(releases == 2);
  CHECK(balancer.scopes.empty());
  CHECK_FALSE(std::filesystem::exists(world.folder + "/run/balancers/first"));
}

TEST_CASE_METHOD(NetworkedNode, "the old balancer follows changes while the new one fails") {
  start();
  second.refusal = "no memory";
  chosen = &second;
  CHECK(world.run(world.agent->swap_balancer()).error().message == "network app: no memory");
  remote.address = ip("10.0.1.9");
  tell({net, false, {remote}});
  CHECK(world.until([&] { return backends().at(0).address == "10.0.1.9"; }));
  chosen = &balancer;
  CHECK(world.run(world.agent->swap_balancer()));
  CHECK_FALSE(second.source);
  CHECK(backends().size() == 1);
}

TEST_CASE_METHOD(NetworkedNode, "a failed balancer release is reported and retried") {
  start();
  balancer.before_release = [] { return fail(ErrorKind::internal, "it hangs"); };
  chosen = &second;
  CHECK(world.run(world.agent->swap_balancer()).error().kind == ErrorKind::conflict);
  balancer.before_release = nullptr;
  CHECK(world.until([&] { return balancer.scopes.empty(); }));
}

TEST_CASE_METHOD(NetworkedNode, "an interrupted leave is finished at the next start") {
  world.listen_wait_max = std::chrono::milliseconds(1);
  publish(8080);
  start();
  world.restart_agent();
  REQUIRE(balancer.scopes.contains("ingress"));
  world.agent->assign_nothing();
  CHECK(world.until([&] { return balancer.scopes.empty() && overlay.networks.empty(); }));
}

TEST_CASE("generations increase across restarts") {
  World world;
  const auto next = [&](int64_t above) {
    return AgentDb::open(world.folder + "/agent.db").value()->next_generation(above);
  };
  const int64_t first = next(1 << 30);
  CHECK(first > 1 << 30);
  CHECK(next(0) > first);
}

TEST_CASE_METHOD(NetworkedNode, "a container without a network can't ask the node's name servers") {
  world.start_agent();
  world.agent->assign_nothing();
  const NodeResources node = world.agent->resources();
  model::NetworkSpec spec;
  spec.name = "front";
  spec.driver = "bridge";
  const std::string bridge = world.run(node.networks.create_local(spec)).value();
  StandaloneRequest asked;
  asked.spec.task.container.image = "httpd";
  asked.spec.task.networks = {{"none"}};
  REQUIRE(model::add_standalone_network(asked.spec.task.networks, {bridge}));
  StandaloneContainer& container =
      *node.standalone.owner(world.run(node.standalone.create(asked)).value().id).value();
  REQUIRE(world.run(container.start()));
  CHECK_FALSE(resolver.last_client.confined);
  const auto disconnect = [&](std::vector<model::NetworkAttachment>& networks, bool) {
    model::remove_standalone_network(networks, bridge);
    return Status();
  };
  REQUIRE(world.run(container.change_networks(disconnect)));
  CHECK(resolver.last_client.confined);
  CHECK(world.run(container.remove({.force = true})));
}

// The remote node answers probes until `silent` is set.
struct ProbingNode : NetworkedNode {
  ProbingNode() {
    remote.node.probed_clear = true;
    remote.node.name = "node-2";
    overlay.reached = [this](const drivers::Reach& request) {
      std::vector<drivers::Reached> answers;
      if (request.tunnel) note = request.note;
      if (!silent && !request.nodes.empty()) answers.push_back({request.nodes.at(0), mtu});
      return Result<std::vector<drivers::Reached>>(answers);
    };
  }
  ~ProbingNode() { overlay.reached = nullptr; }  // the agent outlives the members below

  bool silent = false;
  uint32_t mtu = 0;
  std::string note;  // this node's
};

TEST_CASE_METHOD(ProbingNode, "without a manager a node stops traffic to the dead by itself") {
  start();
  const endpoints::TaskEntry own{task.task.id, service.id, "web.1", self, ip("10.0.1.3"), true};
  tell({net, false, {own}});
  const auto names = [&](const Addresses& wanted) {
    return world.until([&] { return resolver.lookup("tasks.web") == wanted; });
  };
  const netcheck::ViewDigests views = world.run(world.agent->check_networks()).views;
  world.agent->set_managed(false);
  silent = true;
  REQUIRE(names({"10.0.1.3"}));
  CHECK(world.until(
      [&] { return std::ranges::count(backends(), true, &drivers::LbBackend::draining) == 1; }));
  CHECK(balancer.cuts.empty());
  CHECK(world.run(world.agent->check_networks()).views == views);
  silent = false;
  REQUIRE(names({"10.0.1.3", "10.0.1.4"}));
  world.runtime.end(World::id(task), 1);
  CHECK(names({"10.0.1.4"}));
  CHECK(note.starts_with(task.task.id.str()));
}

TEST_CASE_METHOD(ProbingNode, "a node reports a small MTU, and a closed port that cuts it off") {
  start();
  mtu = 1350;
  world.run(world.agent->probe_nodes());
  const std::string closed = "node-1 can't reach node-2 on UDP 4789";
  CHECK(world.agent->tunnel_error() == closed + " with large packets: an MTU of 1350 works");
  silent = true;
  CHECK(world.run(world.agent->check_networks()).findings.at(0).text == closed);
  CHECK(world.until(
      [&] { return world.agent->description({}).clear_tunnel == model::TunnelState::cut_off; }));
  CHECK(resolver.lookup("tasks.web") == Addresses{"10.0.1.4"});
}

TEST_CASE_METHOD(ProbingNode, "a node that can't set its tunnel up is cut off, and says why") {
  const auto working = std::exchange(overlay.reached, [](const drivers::Reach&) {
    return Result<std::vector<drivers::Reached>>(fail(ErrorKind::unavailable, "it has no address"));
  });
  const auto becomes = [&](model::TunnelState state) {
    return world.until([&] { return world.agent->description({}).clear_tunnel == state; });
  };
  start();
  REQUIRE(becomes(model::TunnelState::cut_off));
  CHECK(world.agent->description({}).error == "it has no address");
  overlay.reached = working;
  REQUIRE(becomes(model::TunnelState::probed));
  CHECK(world.agent->tunnel_error().empty());
}

TEST_CASE_METHOD(ProbingNode, "a node whose driver can't probe says so, and accuses nobody") {
  overlay.reached = nullptr;
  start();
  const netcheck::NodeReport report = world.run(world.agent->check_networks());
  CHECK(report.findings.at(0).state == netcheck::Finding::State::unchecked);
  CHECK(world.agent->description({}).clear_tunnel == model::TunnelState::unprobed);
  CHECK(world.agent->tunnel_error().empty());
}

// The task's network has the scope swarm, and the driver "lan".
struct LanNode : NetworkedNode {
  LanNode() {
    world.network_drivers.others = {{"lan", &other}};
    other.plugin_name = "net-lan";
    world.network.plugin_name = "net-bridge";
    mine.spec.driver = "lan";
    mine.scope = model::NetworkScope::swarm;
    service.virtual_ip = {};
  }
};

TEST_CASE_METHOD(LanNode, "a swarm network reaches its own driver and DNS, but no balancer") {
  const bool gateway = GENERATE(false, true);
  other.reported.emplace().gateway = gateway;
  start();
  CHECK(other.networks == Addresses{net.str()});
  CHECK(other.last_join.default_route == gateway);
  CHECK(world.network.last_join.default_route != gateway);
  CHECK(other.peers.empty());
  CHECK(overlay.networks.empty());
  CHECK(balancer.attached.empty());
  CHECK(resolver.lookup("web") == Addresses{"10.0.1.4"});
  world.runtime.end(World::id(task), 1);
  CHECK(world.until([&] { return other.networks.empty() && other.endpoints.empty(); }));
}

TEST_CASE_METHOD(LanNode, "a second global driver is told the nodes and the peers") {
  mine.scope = model::NetworkScope::global;
  start();
  CHECK(other.nodes.entries.size() == 2);
  CHECK(other.peers[net.str()].entries.size() == 1);
  CHECK(overlay.peers.empty());
  CHECK(balancer.attached.size() == 1);
}

TEST_CASE_METHOD(LanNode, "a handle goes back only to the plugin that made it") {
  start();
  world.restart_agent();
  CHECK(other.restored.size() == 2);
  CHECK(overlay.restored.empty());
  other.restored.clear();
  world.network.restored.clear();
  other.plugin_name = world.network.plugin_name = "a-successor";
  world.restart_agent();
  CHECK(other.restored.empty());
  CHECK(world.network.restored.empty());
}

TEST_CASE_METHOD(LanNode, "a task gives up an allocated address that another machine uses") {
  other.busy_joins = 1;
  world.start_agent();
  connect();
  CHECK(world.is(task, model::TaskState::rejected));
  CHECK(world.until([&] { return other.endpoints.empty(); }));
}

// Regression: skepd crashed at the end of `swarm join`.
TEST_CASE_METHOD(NetworkedNode, "a node without an overlay driver joins and runs tasks") {
  world.network_drivers.overlay = nullptr;
  world.network_drivers.resolver = nullptr;
  task.task.addresses.clear();
  start();
  const auto probe = [&]() -> boost::asio::awaitable<Status> {
    co_await world.agent->probe_nodes();
    co_return Status();
  };
  REQUIRE(world.run(probe()));
  CHECK(world.agent->tunnel_error().empty());
}

TEST_CASE_METHOD(NetworkedNode, "a large change is applied in parts, and in order with the next") {
  start();
  endpoints::Change large{net};
  for (uint32_t number = 1; number <= 3'000; ++number) {
    remote.id.bits = {77, number};
    ++remote.address.bits;
    large.upsert.emplace_back(remote);
  }
  tell(large);
  tell({net, false, {}, {remote.id.bits}});
  CHECK(resolver.lookup("tasks.web").size() == 1);
  REQUIRE(world.until([&] { return backends().size() > 1; }));
  CHECK(backends().size() <= 1'025);
  CHECK(peers().entries.size() == 3'000);
  CHECK(resolver.lookup("tasks.web").size() == 3'000);
}

}  // namespace
}  // namespace skep::agent::test
