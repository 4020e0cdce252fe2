// net-ip: a network is a Linux bridge, configured with the `ip` command.
//
// Every container gets a veth pair: one end is a port of the bridge, and the other is inside the
// container. The bridge is only a switch: it has no address, and nothing leaves the node by it.
//
// The names of bridges and ports follow from the host's ids, so a restarted driver finds them.
// Each method can be repeated, and then completes what a crash has interrupted.
// SPDX-License-Identifier: Apache-2.0
#include "skep/cpp/program.hpp"
#include "skep/cpp/simple_network.hpp"

namespace {

using namespace skep::sdk;

// Runs `ip` on the node, or in the network namespace `netns`.
void ip(std::vector<std::string> words, const std::string& netns = "") {
  words.insert(words.begin(), "ip");
  run_program(words, {.netns = netns});
}

void delete_link(const std::string& name) {
  try {
    ip({"link", "delete", name});
  } catch (const Failure&) {
    if (interface_exists(name)) throw;  // else it was never made, or went with its namespace
  }
}

std::string bridge_of(const std::string& network) {
  return interface_name("bri", network);
}
std::string port_of(const std::string& endpoint) {
  return interface_name("prt", endpoint);
}

class Bridges : public SimpleNetworkDriver {
 protected:
  std::string set_up(const CreateNetwork& network) override {
    const std::string bridge = bridge_of(network.network);
    if (!interface_exists(bridge)) ip({"link", "add", bridge, "type", "bridge"});
    ip({"link", "set", bridge, "up"});
    return bridge;
  }

  void tear_down(const std::string& network) override { delete_link(bridge_of(network)); }

  void plug(const CreateNetwork& network, const CreateEndpoint& endpoint,
            const JoinEndpoint& request) override {
    const std::string port = port_of(endpoint.endpoint);
    const std::string mtu = std::to_string(network.mtu);
    if (!interface_exists(port)) {
      ip({"link", "add", port, "mtu", mtu, "type", "veth", "peer", "name", request.interface,
          "address", endpoint.mac, "mtu", mtu, "netns", request.netns});
    }
    ip({"link", "set", port, "master", bridge_of(network.network), "up"});
    if (request.isolated) ip({"link", "set", port, "type", "bridge_slave", "isolated", "on"});
    ip({"address", "replace", endpoint.address, "dev", request.interface}, request.netns);
    ip({"link", "set", request.interface, "up"}, request.netns);
    if (request.default_route)
      ip({"route", "replace", "default", "via", network.gateway}, request.netns);
  }

  // Deleting one end of a veth pair deletes the other too.
  void unplug(const JoinedEndpoint& joined) override { delete_link(port_of(joined.endpoint)); }

  std::vector<std::string> drift(const CreateNetwork& network,
                                 const std::vector<JoinedEndpoint>& joined) override {
    std::vector<std::string> links = {bridge_of(network.network)};
    for (const JoinedEndpoint& one : joined) links.push_back(port_of(one.endpoint));
    return interfaces_down(links);
  }
};

}  // namespace

SKEP_PLUGIN(Bridges, "net-ip", "0.1.0");
