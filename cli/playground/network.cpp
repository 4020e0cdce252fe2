// Sets up the playground's network with iproute2.
// SPDX-License-Identifier: Apache-2.0
#include "cli/playground/network.hpp"

#include <filesystem>
#include <vector>

#include "cli/playground/process.hpp"
#include "core/base/address.hpp"

namespace skep::cli::playground {
namespace {

// Timeout of one `ip` command. When many containers' network namespaces are torn down at once, we
// have seen the kernel block all other device changes for over ten seconds.
constexpr milliseconds kIpLimit{60'000};

Result<std::string> ip(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), "ip");
  return run(arguments, kIpLimit);
}

bool has_link(const std::string& netns, const std::string& name) {
  return ip({"-n", netns, "link", "show", "dev", name}).has_value();
}

Status ensure_netns(const std::string& name) {
  if (netns_exists(name)) {
    // Recreate the namespace if it is unusable. `ip netns add` creates a file and then mounts on
    // it; if killed in between, it leaves a plain file that makes every later command fail.
    if (ip({"-n", name, "link", "set", "lo", "up"})) return {};
    SKEP_TRY(ip({"netns", "delete", name}));
  }
  SKEP_TRY(ip({"netns", "add", name}));
  SKEP_TRY(ip({"-n", name, "link", "set", "lo", "up"}));
  return {};
}

// Derives a node's MAC from its IP address, so that it survives a crash, as on a real machine.
// Otherwise other nodes would send to the old MAC until their ARP entry expires. Requires: an IPv4
// address.
std::string mac_of(const std::string& address) {
  return model::mac_of(model::Ipv4::parse(address).value_or(model::Ipv4()));
}

}  // namespace

bool netns_exists(const std::string& name) {
  std::error_code error;
  return std::filesystem::exists("/run/netns/" + name, error);
}

Status ensure_bridge(const Layout& layout) {
  SKEP_TRY(ensure_netns(kNetworkNamespace));
  if (!has_link(kNetworkNamespace, kBridge)) {
    SKEP_TRY(ip({"-n", kNetworkNamespace, "link", "add", kBridge, "address",
                 mac_of(layout.gateway()), "type", "bridge"}));
  }
  SKEP_TRY(ip(
      {"-n", kNetworkNamespace, "address", "replace", layout.gateway() + "/24", "dev", kBridge}));
  SKEP_TRY(ip({"-n", kNetworkNamespace, "link", "set", kBridge, "up"}));
  return {};
}

Status ensure_node_network(const Node& node) {
  SKEP_TRY(ensure_netns(node.netns));
  // Delete a stale veth, whose other end is in the node's old namespace (still being torn down).
  if (has_link(kNetworkNamespace, node.name) && !has_link(node.netns, "eth0")) {
    SKEP_TRY(ip({"-n", kNetworkNamespace, "link", "delete", node.name}));
  }
  if (!has_link(kNetworkNamespace, node.name)) {
    SKEP_TRY(ip({"-n", kNetworkNamespace, "link", "add", node.name, "type", "veth", "peer", "name",
                 "eth0", "address", mac_of(node.address), "netns", node.netns}));
  }
  SKEP_TRY(ip({"-n", kNetworkNamespace, "link", "set", node.name, "master", kBridge, "up"}));
  SKEP_TRY(ip({"-n", node.netns, "address", "replace", node.address + "/24", "dev", "eth0"}));
  SKEP_TRY(ip({"-n", node.netns, "link", "set", "eth0", "up"}));
  return {};
}

Status set_link(const Node& node, Link state) {
  const char* word = state == Link::up ? "up" : "down";
  SKEP_TRY(ip({"-n", kNetworkNamespace, "link", "set", node.name, word}));
  return {};
}

Link link_state(const Node& node) {
  const Result<std::string> shown =
      ip({"-o", "-n", kNetworkNamespace, "link", "show", "dev", node.name});
  if (!shown) return Link::missing;
  // The flags are in angle brackets: <BROADCAST,MULTICAST,UP,LOWER_UP>.
  const std::string flags = shown->substr(0, shown->find('>'));
  return flags.find(",UP") != std::string::npos ? Link::up : Link::down;
}

Status remove_node_network(const Node& node) {
  if (netns_exists(kNetworkNamespace) && has_link(kNetworkNamespace, node.name)) {
    SKEP_TRY(ip({"-n", kNetworkNamespace, "link", "delete", node.name}));
  }
  if (netns_exists(node.netns)) SKEP_TRY(ip({"netns", "delete", node.netns}));
  return {};
}

Status remove_bridge() {
  if (netns_exists(kNetworkNamespace)) SKEP_TRY(ip({"netns", "delete", kNetworkNamespace}));
  return {};
}

}  // namespace skep::cli::playground
