// A third party's network driver, for tests/nodes/networks/test_network_drivers.py: the SDK's example, with a
// VXLAN device on each bridge.
//
// Its configuration sets the scope. As a local driver it finds other nodes by multicast, if the
// network has the option `vni`. As a global one it sends only to the nodes that peers_apply has
// named. It never forgets such a node, and has no virtual IPs.
//
// The option `run` is a shell script, with which tests make run_program() fail.
// SPDX-License-Identifier: Apache-2.0
#include <cstdlib>

#include "skep/cpp/network.hpp"

#pragma push_macro("SKEP_PLUGIN")
#undef SKEP_PLUGIN
#define SKEP_PLUGIN(...) static_assert(true)
#include "sdk/examples/net-ip/driver.cpp"
#pragma pop_macro("SKEP_PLUGIN")

namespace {

std::string tunnel_of(const std::string& network) {
  return interface_name("tun", network);
}

class Tunnels final : public Bridges {
 public:
  void configure(const Fields& config, const Place&) override {
    scope_ = config.text("scope", "local");
    // Regression: a program written in Go died under the driver's limit on its address space.
    if (std::system("ctr --version") != 0) throw Failure(SKEP_E_INTERNAL, "ctr doesn't run");
  }
  NetworkCapabilities capabilities() override { return {.scope = scope_}; }

  int64_t peers_apply(const Apply<Peer>& change) override {
    const auto lock = lock_network(change.scope);
    for (const Peer& peer : change.upsert) {
      run_program({"bridge", "fdb", "append", "00:00:00:00:00:00", "dev", tunnel_of(change.scope),
                   "dst", peer.node_address});
    }
    return change.generation;
  }

 private:
  void validate(CreateNetwork& network) override {
    require_known_options(network.options, {"vni", "run"});
    if (network.options.contains("run")) run_program({"sh"}, {.input = network.options["run"]});
    network.mtu = 1450;
  }

  std::string set_up(const CreateNetwork& network) override {
    const std::string bridge = Bridges::set_up(network), tunnel = tunnel_of(network.network);
    if (!network.tunnel && network.options.empty()) return bridge;
    if (!interface_exists(tunnel)) add_tunnel(network, tunnel);
    ip({"link", "set", tunnel, "master", bridge, "up"});
    return bridge;
  }

  static void add_tunnel(const CreateNetwork& network, const std::string& name) {
    if (const std::optional<Tunnel>& tunnel = network.tunnel) {
      ip({"link", "add", name, "type", "vxlan", "id", std::to_string(tunnel->id), "dstport",
          std::to_string(tunnel->port), "local", tunnel->local});
    } else {
      ip({"link", "add", name, "type", "vxlan", "id", network.options.at("vni"), "dstport", "8472",
          "group", "239.1.1.1", "dev", "eth0"});
    }
  }

  void tear_down(const std::string& network) override {
    delete_link(tunnel_of(network));
    Bridges::tear_down(network);
  }

  std::string scope_ = "local";
};

}  // namespace

SKEP_PLUGIN(Tunnels, "fake-tunnels", "0.1.0", .config_schema = "{}");
