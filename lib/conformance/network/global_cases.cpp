// Conformance cases for an overlay (a "global" network) across two simulated nodes, each with an
// instance of the driver and one endpoint.
//
// The `near` node is the case's own network namespace. The `far` node is a second namespace,
// connected to it; its driver always runs in a helper process. Every case begins with a working
// network, and changes something on the near node.
// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>

#include <algorithm>

#include "lib/conformance/network/network_kind.hpp"
#include "lib/conformance/network/wiring.hpp"

namespace skep::conformance {
namespace {

struct GlobalNode {
  Driver& driver;
  std::string name;
  std::string address;
  Net net = {};
  Endpoint endpoint = {};

  Station station() const { return {endpoint.netns, endpoint.address}; }
  json as_node() const { return {{"node", name}, {"address", address}}; }
  json as_peer() const {
    return {{"endpoint", endpoint.id},
            {"address", endpoint.address},
            {"mac", endpoint.mac},
            {"node_address", address}};
  }
  Outcome apply(std::string_view set, int64_t base, int64_t generation,
                const std::vector<json>& upsert, const std::vector<std::string>& remove = {}) {
    json request{{"base_generation", base},
                 {"generation", generation},
                 {"upsert", upsert},
                 {"remove", remove}};
    if (set != "nodes_apply") request["network"] = net.id;
    return driver.call(network(set), request);
  }
};

using GlobalCase = Status (*)(Run&, GlobalNode& near, GlobalNode& far);

Status join_network(Run& run, GlobalNode& node, size_t host) {
  node.net.create = with_tunnel(network_request(run, 0), 0);
  node.net.create["tunnel"]["local"] = node.address;
  node.net.id = node.net.create.at("network");
  const Outcome made = node.driver.call(network("create"), node.net.create);
  SKEP_TRY(run.ok(made));
  node.net.handle = made.field("handle");
  SKEP_TRY_ASSIGN(node.endpoint, attach(run, node.driver, node.net, node.name, host));
  return {};
}

Status introduce(Run& run, GlobalNode& node, const GlobalNode& other, int64_t generation) {
  if (node.driver.has(network("nodes_apply")))
    SKEP_TRY(run.ok(node.apply("nodes_apply", 0, generation, {node.as_node(), other.as_node()})));
  return run.ok(node.apply("peers_apply", 0, generation, json::array({other.as_peer()})));
}

Status check_reached(Run& run, const GlobalNode& from, const GlobalNode& to) {
  for (const Transport transport : {Transport::tcp, Transport::udp}) {
    SKEP_TRY_ASSIGN(Servers server, Servers::listen_at({to.station()}, transport));
    const auto called = server.call(from.station(), to.endpoint.address, Servers::kPort);
    SKEP_TRY(run.that(called && called->source == from.endpoint.address,
                      fmt::format("{} reaches {} on the other node by TCP and UDP",
                                  from.endpoint.address, to.endpoint.address),
                      called ? "it came from " + called->source : called.error().message));
  }
  return {};
}

Status check_unreached(Run& run, const GlobalNode& from, const GlobalNode& to) {
  SKEP_TRY_ASSIGN(Servers server, Servers::listen_at({to.station()}, Transport::tcp));
  return run.that(!server.call(from.station(), to.endpoint.address, Servers::kPort, kPacketSilence),
                  "no connection between the nodes' endpoints", "a connection");
}

Status peers_come_and_go(Run& run, GlobalNode& near, GlobalNode& far) {
  run.when("a peer was removed with a generation that is not newer, and with a wrong base");
  SKEP_TRY(run.ok(near.apply("peers_apply", 0, 1, {})));
  SKEP_TRY(
      run.fails(near.apply("peers_apply", 7, 8, {}, {far.endpoint.id}), {SKEP_E_PRECONDITION}));
  SKEP_TRY(check_reached(run, far, near));
  run.when("the address passed from a removed peer to an upserted one");
  json successor = far.as_peer();
  successor["endpoint"] = "successor";
  SKEP_TRY(run.ok(near.apply("peers_apply", 1, 2, json::array({successor}), {far.endpoint.id})));
  SKEP_TRY(check_reached(run, near, far));
  run.when("the peer was removed");
  SKEP_TRY(run.ok(near.apply("peers_apply", 2, 3, {}, {"successor"})));
  return check_unreached(run, near, far);
}

Status only_nodes_may_send(Run& run, GlobalNode& near, GlobalNode& far) {
  if (!near.driver.has(network("nodes_apply"))) return run.skip("the driver has no nodes_apply");
  run.when("the sender's node was removed by nodes_apply");
  SKEP_TRY(run.ok(near.apply("nodes_apply", 1, 2, {}, {far.name})));
  SKEP_TRY(check_unreached(run, far, near));
  run.when("the node was added again");
  SKEP_TRY(run.ok(near.apply("nodes_apply", 2, 3, json::array({far.as_node()}))));
  return check_reached(run, far, near);
}

// Tests that without a balancer, a connection to a virtual IP is refused. Getting a refusal also
// proves that the ARP request for that address was answered.
Status virtual_ips_refuse(Run& run, GlobalNode& near, GlobalNode&) {
  if (!near.driver.has(network("vips_apply"))) return run.skip("the driver has no vips_apply");
  const std::string vip = host_address(near.net.create, 100);
  const auto refuses = [&](std::chrono::milliseconds timeout) {
    const auto called = Servers().call(near.station(), vip, Servers::kPort, timeout);
    return !called && called.error().kind == ErrorKind::unavailable;
  };
  const json entry{{"service", "web"}, {"address", vip}};
  SKEP_TRY(run.ok(near.apply("vips_apply", 0, 1, json::array({entry}))));
  SKEP_TRY(run.that(refuses(kPacketTimeout), vip + " refuses a connection", "no refusal"));
  SKEP_TRY(run.ok(near.apply("vips_apply", 1, 2, {}, {"web"})));
  return run.that(!refuses(kPacketSilence), "no answer from a removed virtual IP", "a refusal");
}

Status check_ingress_tunnel(Run& run, GlobalNode& node, const std::string& id) {
  const Outcome ingress_tunnel = node.driver.call(network("ingress_tunnel"), {{"network", id}});
  SKEP_TRY(run.ok(ingress_tunnel));
  SKEP_TRY(run.that(ingress_tunnel.text("address") == node.address, "the address " + node.address,
                    ingress_tunnel));
  return inside_netns(ingress_tunnel.reply.value("netns", kNodeNetns), [&] {
    return run.that(std::ranges::count(interfaces_here(), ingress_tunnel.text("device")) == 1,
                    "a device that exists in that namespace", ingress_tunnel);
  });
}

Status ingress_tunnels_exist(Run& run, GlobalNode& near, GlobalNode&) {
  if (!near.driver.has(network("ingress_tunnel")))
    return run.skip("the driver has no ingress_tunnel");
  SKEP_TRY(check_ingress_tunnel(run, near, near.net.id));
  json ingress = with_tunnel(network_request(run, 1), 1);
  ingress["ingress"] = true;
  ingress["tunnel"] = {{"id", 0}, {"port", 4790}, {"local", near.address}};
  const json of_ingress{{"network", ingress.at("network")}};
  SKEP_TRY(run.ok(near.driver.call(network("create"), ingress)));
  SKEP_TRY(check_ingress_tunnel(run, near, ingress.at("network")));
  SKEP_TRY(run.ok(near.driver.call(network("remove"), of_ingress)));
  return run.fails(near.driver.call(network("ingress_tunnel"), of_ingress), {SKEP_E_NOTFOUND});
}

Status entries_outlive_the_driver(Run& run, GlobalNode& near, GlobalNode& far) {
  run.when("the driver was killed and restored, and no set has come yet");
  SKEP_TRY(restart(run, near.driver, {near.net}, {near.endpoint}));
  SKEP_TRY(run.ok(near.driver.call(network("create"), near.net.create)));
  SKEP_TRY(check_reached(run, near, far));
  run.when("the first full set after the restart lacks the peer");
  SKEP_TRY(run.ok(near.apply("peers_apply", 0, 2, {})));
  SKEP_TRY(check_unreached(run, near, far));
  run.when("the full sets have the peer again");
  SKEP_TRY(introduce(run, near, far, 3));
  return check_reached(run, near, far);
}

Status probe_namespaces_answer(Run& run, GlobalNode& near, GlobalNode& far) {
  if (!near.driver.has(network("reach"))) return run.skip("the driver has no reach");
  const auto probe = [](GlobalNode& from, const GlobalNode& to) {
    json request{{"network", "probes"}, {"note", "of " + from.name}, {"address", from.address}};
    request["tunnel"] = from.net.create.at("tunnel");
    request["tunnel"]["id"] = 0;
    request["nodes"] = json::array({to.name});
    return from.driver.call(network("reach"), request);
  };
  const auto gets = [&](const char* answers) -> Status {
    const Outcome outcome = probe(near, far);
    SKEP_TRY(run.ok(outcome));
    return run.that(outcome.field("answers") == json::parse(answers), answers, outcome);
  };
  run.when("the other node has no probe namespace");
  SKEP_TRY(gets("[]"));
  run.when("the other node has set up its probe namespace");
  SKEP_TRY(run.ok(probe(far, near)));
  SKEP_TRY(gets(R"([{"node": "far", "note": "of far"}])"));
  run.when("the other node's driver was killed");
  far.driver.kill();
  SKEP_TRY(gets(R"([{"node": "far"}])"));
  run.when("the probe namespace was removed");
  SKEP_TRY(run.ok(near.driver.call(network("remove"), {{"network", "probes"}})));
  const json note_only{{"network", "probes"}, {"note", ""}};
  return run.fails(near.driver.call(network("reach"), note_only), {SKEP_E_NOTFOUND});
}

Status keys_follow_their_names(Run& run, GlobalNode& near, GlobalNode& far) {
  if (!near.driver.has(network("key"))) return run.skip("the driver has no key");
  const auto key_of = [&](GlobalNode& node, const char* name) -> Result<std::string> {
    const Outcome outcome = node.driver.call(network("key"), {{"name", name}});
    SKEP_TRY(run.ok(outcome));
    return outcome.text("public_key");
  };
  SKEP_TRY_ASSIGN(const std::string first, key_of(far, "first"));
  SKEP_TRY_ASSIGN(const std::string other, key_of(near, "first"));
  SKEP_TRY(run.that(other != first, "another key on another node", "the same key"));
  run.when("the driver was killed and restored");
  SKEP_TRY(restart(run, far.driver, {far.net}, {far.endpoint}));
  SKEP_TRY_ASSIGN(const std::string kept, key_of(far, "first"));
  SKEP_TRY(run.that(kept == first, "the same key for the same name", "another key"));
  SKEP_TRY_ASSIGN(const std::string second, key_of(far, "second"));
  return run.that(second != first, "a new key for a new name", "the same key");
}

Status on_two_nodes(Run& run, GlobalCase check) {
  SKEP_TRY(wiring_possible(run));
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  if (!is_global(*driver)) return run.skip("the driver's networks are local");
  if (!driver->has(network("peers_apply"))) return run.skip("the driver has no peers_apply");
  SKEP_TRY_ASSIGN(const Station neighbour, connect_neighbour(run));
  Plugin far_plugin = run.plugin();
  SKEP_TRY_ASSIGN(far_plugin.host_program, host_program_in(run, neighbour.netns));
  std::vector<Observation> unreported;  // the near driver gets the same calls
  Driver far_driver(far_plugin, Mode::process, run.scratch() + "/far", unreported);
  SKEP_TRY(far_driver.start());

  GlobalNode near{*driver, "near", kNodeAddress};
  GlobalNode far{far_driver, "far", neighbour.address};
  SKEP_TRY(join_network(run, near, 2));
  SKEP_TRY(join_network(run, far, 3));
  SKEP_TRY(introduce(run, near, far, 1));
  SKEP_TRY(introduce(run, far, near, 1));
  SKEP_TRY(check_reached(run, near, far));
  return check(run, near, far);
}

Case global_case(const std::string& name, Rule upheld, GlobalCase check) {
  return {"network.global." + name, std::string(upheld.sentence), upheld,
          [check](Run& run) { return on_two_nodes(run, check); }};
}

}  // namespace

std::vector<Case> network_global_cases() {
  Case restarted = global_case(
      "restart", {"network.h sets", "after a restart the entries stay until a full set comes"},
      entries_outlive_the_driver);
  restarted.process_only = true;
  return {
      global_case(
          "peers",
          {"network.h peers_apply", "an endpoint on another node is reached while it is a peer"},
          peers_come_and_go),
      global_case("nodes",
                  {"network.h nodes_apply", "only the cluster's nodes may send into the tunnels"},
                  only_nodes_may_send),
      global_case(
          "vips",
          {"network.h vips_apply", "a virtual IP refuses the connections that no balancer took"},
          virtual_ips_refuse),
      global_case("ingress-tunnel",
                  {"network.h ingress_tunnel",
                   "the ingress tunnel is a device of this node, with its address"},
                  ingress_tunnels_exist),
      global_case(
          "reach",
          {"network.h reach", "a probe namespace answers probes, also while its driver is down"},
          probe_namespaces_answer),
      global_case("key", {"network.h key", "a node's key stays the same until its name changes"},
                  keys_follow_their_names),
      restarted,
  };
}

}  // namespace skep::conformance
