// net-bridge: node-local networks on a Linux bridge.
//
// Every container gets a veth pair. One end is a bridge port; the same kernel request creates and
// names the other inside the container's namespace. The bridge has the gateway's address, and
// traffic that leaves the node is masqueraded (firewall.hpp). Interfaces, rules and forwarding all
// belong to the network namespace of the process that loaded the driver.
//
// Each bridge port has static forwarding and ARP entries, and filters that let its container use
// only its own MAC and address (sdk/net/port_filter.hpp). So nothing that a container sends changes
// where another container's packets go.
//
// State is in the kernel, and in an in-memory registry (networks.hpp) that restore() rebuilds from
// handles: JSON documents that the plugin host saves for us. A bridge port is named after its
// endpoint's id, our interfaces are in a link group of their own, and a bridge has its network's id
// as alias. So leave() and remove() need no saved state, and restore_done() can find orphans. The
// link group and the firewall table's name are derived from the name of the plugin's directory,
// because a node may run several instances of this driver.
//
// The driver doesn't derive from sdk::NetworkDriver. That class destroys a copy of each handle
// before it replies, and destroying a JSON object allocates, so it would abort when out of memory.
//
// Locking: the mutex `shape_` serialises creating and removing networks. Endpoints need only the
// registry's lock.
//
// skepd loads one instance, with one routed network. A host program that loads several must switch
// forwarding on itself. With several routed networks, the later ones are unprotected until a
// restarted driver has restored them.
// SPDX-License-Identifier: Apache-2.0
#include <linux/if_link.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <memory>
#include <set>

#include "address_pool.hpp"
#include "firewall.hpp"
#include "host_firewalls.hpp"
#include "networks.hpp"
#include "rollback.hpp"
#include "sdk/net/cidr.hpp"
#include "sdk/net/sysctl.hpp"
#include "sdk/net/veth_pairs.hpp"
#include "skep/cpp/network.hpp"

namespace skep::net_bridge {
namespace {

using net::link_group;
using net::LinkInfo;
using net::Netlink;
using sdk::Failure;
using sdk::Fields;
using sdk::json;

constexpr int kHandleVersion = 1;
constexpr uint32_t kMtuMin = 576;  // every IPv4 host accepts it
constexpr uint32_t kMtuMax = 65535;
constexpr size_t kInterfaceNameMax = 15;  // bytes; IFNAMSIZ minus the NUL

constexpr const char* kConfigSchema = R"({
  "type": "object",
  "additionalProperties": false,
  "properties": {
    "subnet": {"type": "string", "default": "172.30.0.0/16",
               "description": "IPv4 subnet of the network for which none is asked"},
    "bridge": {"type": "string", "default": "skep0", "maxLength": 15,
               "description": "name of that network's bridge"},
    "mtu": {"type": "integer", "minimum": 576, "maximum": 65535,
            "description": "bytes, of bridge and containers; by default the uplink's, up to 1500"},
    "metadata": {"type": "string", "default": "169.254.169.254 169.254.42.42 100.100.100.200",
                 "description": "IPv4 addresses of clouds' metadata services, with spaces between them"}
  }
})";
// Nearly all clouds use the first. The others are Scaleway's and Alibaba's.
constexpr const char* kMetadataDefault = "169.254.169.254 169.254.42.42 100.100.100.200";
constexpr size_t kMetadataAddressesMax = 16;  // each is tested for each packet

struct Config {
  Subnet subnet;
  std::string bridge;
  uint32_t mtu = 0;
  std::vector<std::string> metadata;
  std::string plugin;  // the name that the plugin has on this node
  std::string run_dir;
  bool operator==(const Config&) const = default;
};

std::string port_name(const std::string& endpoint) {
  return sdk::interface_name("skv", endpoint);
}

// The name of the plugin's nftables table, and of its chain in iptables.
std::string table_name(const std::string& plugin) {
  return "skep_bridge_" + std::to_string(link_group(plugin).number);
}

// The interface alias that marks a bridge as belonging to this network.
std::string alias_of(const std::string& network) {
  return "skep:" + network;
}

// Formats an address with the network's prefix length, as in "10.1.2.3/24".
std::string with_prefix(const NetworkEntry& network, uint32_t address) {
  return to_text(address) + "/" + std::to_string(network.subnet.prefix);
}

net::LinkSpec bridge_spec(const NetworkEntry& network) {
  net::LinkSpec spec{network.device, network.mtu, mac_of(network.gateway),
                     with_prefix(network, network.gateway)};
  // A container that acts as a router may send from any source address. On an internal network,
  // filter the bridge, so that the node itself accepts only sources in the network's subnet.
  if (network.internal) spec.ingress = net::filter_from_subnet(spec.address);
  return spec;
}

// Describes an endpoint's veth pair. The settings of the container's end are left empty, because
// they are known only in the `join` operation.
net::VethPair pair_of(const NetworkEntry& network, const std::string& endpoint) {
  return {network.id,
          endpoint,
          {.name = port_name(endpoint), .mtu = network.mtu, .bridge = network.device}};
}

void check_interface_name(const std::string& name, const char* field) {
  if (name.empty() || name.size() > kInterfaceNameMax ||
      name.find_first_of("/ \t\n\"") != std::string::npos) {
    throw Failure(SKEP_E_INVALID, std::string(field) + ": \"" + name +
                                      "\" is not a valid interface name (1 to 15 bytes)");
  }
}

// The smallest MTU of an interface with a default route, up to Ethernet's. With a larger one, containers'
// downloads hang wherever a router's "packet too big" gets lost.
uint32_t uplink_mtu(Netlink& netlink) {
  uint32_t mtu = 1500;
  std::ifstream routes("/proc/thread-self/net/route");
  for (std::string row; std::getline(routes, row);) {
    char name[16];
    uint32_t mask = 0;
    if (std::sscanf(row.c_str(), "%15s %*x %*x %*x %*d %*d %*d %x", name, &mask) != 2 || mask != 0)
      continue;
    if (const auto link = netlink.link(name)) mtu = std::clamp(link->mtu, kMtuMin, mtu);
  }
  return mtu;
}

uint32_t checked_mtu(int64_t mtu) {
  if (mtu < kMtuMin || mtu > kMtuMax) {
    throw Failure(SKEP_E_INVALID, "mtu must be from 576 to 65535");
  }
  return static_cast<uint32_t>(mtu);
}

Subnet checked_subnet(const std::string& text) {
  const std::optional<Subnet> subnet = parse_subnet(text);
  if (!subnet) {
    throw Failure(SKEP_E_INVALID,
                  "subnet: \"" + text + "\" is not an IPv4 subnet with a prefix of 8 to 30");
  }
  return *subnet;
}

uint32_t checked_address(const std::string& text, const char* field) {
  const auto address = os::ipv4_of(text);
  if (!address) {
    throw Failure(SKEP_E_INVALID, std::string(field) + ": \"" + text + "\" is not an IPv4 address");
  }
  return *address;
}

std::vector<std::string> checked_metadata(const std::string& list) {
  std::vector<std::string> addresses;
  for (size_t at = 0; (at = list.find_first_not_of(' ', at)) != list.npos;) {
    const std::string word = list.substr(at, list.find(' ', at) - at);
    if (!sdk::Ipv4Subnet::number_of(word) || addresses.size() == kMetadataAddressesMax)
      throw Failure(SKEP_E_INVALID, "metadata: give up to 16 IPv4 addresses, with spaces between");
    addresses.push_back(word);
    at += word.size();
  }
  return addresses;
}

// Adds to the veth description `pair` the packet filters and the static ARP and forwarding entries
// that the `join` request asks for. Requires: pair.interface, the container's end, is filled in.
void restrict_pair(const Config& config, const NetworkEntry& network, const Fields& join,
                   net::VethPair& pair) {
  const bool isolated = join.boolean("isolated", /*fallback=*/false);
  const bool confined = join.boolean("confined", /*fallback=*/false);
  if (confined && !pair.interface.mac.starts_with(kConfinedMacPrefix)) {
    throw Failure(SKEP_E_INVALID, "confined: the endpoint's MAC must begin with 02:43");
  }
  net::PortRules rules = {
      .mac = pair.interface.mac,
      .address = pair.interface.address,
      // A container that acts as a router may send from any source address. Allow that only on an
      // internal network: from other bridges, forged packets could reach VXLAN tunnels, published
      // ports and the outside.
      .router = join.boolean("router", /*fallback=*/false) && network.internal,
      .gateway = to_text(network.gateway),
      .gateway_mac = mac_of(network.gateway),
      .apart = join.boolean("sealed", /*fallback=*/false) || isolated || confined,
      .peers_only = join.boolean("peers_only", /*fallback=*/false),
      .forwarded = !network.internal};
  if (rules.forwarded && join.boolean("no_metadata", /*fallback=*/false))
    rules.dns_only = config.metadata;
  pair.port.ingress = net::filter_from_task(rules);
  pair.port.egress = net::filter_to_task(rules);
  pair.port.mac_behind = rules.mac;
  pair.port.switches = {{IFLA_BRPORT_LEARNING, false}, {IFLA_BRPORT_UNICAST_FLOOD, false}};
  if (isolated) pair.port.switches[IFLA_BRPORT_ISOLATED] = true;
  if (rules.apart) pair.interface.neighbours[rules.gateway] = rules.gateway_mac;
}

}  // namespace

class BridgeDriver : public sdk::Driver {
 public:
  using Driver::Driver;

  const void* interface(std::string_view id) noexcept override;

  json capabilities(const json&) {
    return {{"scope", "local"}, {"confinement", true}, {"separation", true}};
  }
  json configure(const json& request);
  json probe(const json&);
  json restore(const json& request);
  json restore_done(const json& request);
  json shutdown(const json&) { return json::object(); }

  json create(const json& request);
  json remove(const json& request);
  json endpoint_create(const json& request);
  json endpoint_remove(const json& request);
  json join(const json& request);
  json leave(const json& request);
  json check(const json& request);
  json list(const json&);
  json firewall_check(const json& request);

 private:
  // The driver's settings and its access to the kernel. Created by configure().
  struct Node {
    explicit Node(const Config& settings)
        : config(settings),
          netlink(link_group(settings.plugin)),
          firewall(table_name(settings.plugin), Forwarding(settings.run_dir)),
          host_firewalls(table_name(settings.plugin), settings.bridge) {}
    Config config;
    Netlink netlink;
    Firewall firewall;
    HostFirewalls host_firewalls;
    const uint32_t mtu = config.mtu != 0 ? config.mtu : uplink_mtu(netlink);
  };

  Node& node();
  NetworkEntry network_entry(const Fields& in);
  void raise(const NetworkEntry& network);  // requires the lock shape_
  static json network_reply(const NetworkEntry& entry);
  void apply_firewall();                       // requires the lock shape_
  void remove_bridge(const LinkInfo& bridge);  // requires the lock shape_
  void change_host_firewalls(HostFirewalls::Goal goal);
  json endpoint_reply(const EndpointEntry& endpoint);
  void plug_in(const EndpointEntry& endpoint);
  // The node's permanent neighbour (ARP) entry for the endpoint.
  net::StaticEntry neighbour_of(const EndpointEntry& endpoint);
  void remove_orphan_neighbours();  // requires the lock shape_

  std::unique_ptr<Node> node_;  // set once, by configure
  std::mutex shape_;
  Networks networks_;
  net::JoinedPairs joined_;
};

BridgeDriver::Node& BridgeDriver::node() {
  if (!node_) throw Failure(SKEP_E_PRECONDITION, "net-bridge is not configured");
  return *node_;
}

json BridgeDriver::configure(const json& request) {
  const Fields in(request);
  const json settings = request.value("config", json());
  if (!settings.is_object()) throw Failure(SKEP_E_INVALID, "config: missing or not an object");
  for (const auto& [name, value] : settings.items()) {
    if (name != "subnet" && name != "bridge" && name != "mtu" && name != "metadata") {
      throw Failure(SKEP_E_INVALID, "config." + name + ": unknown field");
    }
    if (name == "mtu" && !value.is_number_integer()) {
      throw Failure(SKEP_E_INVALID, "config.mtu: not an integer");
    }
  }
  Config config;
  config.subnet = checked_subnet(Fields(settings).text("subnet", "172.30.0.0/16"));
  config.bridge = Fields(settings).text("bridge", "skep0");
  check_interface_name(config.bridge, "bridge");
  if (settings.contains("mtu")) config.mtu = checked_mtu(settings["mtu"].get<int64_t>());
  config.metadata = checked_metadata(Fields(settings).text("metadata", kMetadataDefault));
  config.plugin = std::filesystem::path(in.text("data_dir", "")).filename();
  config.run_dir = in.text("run_dir", "");
  if (!config.run_dir.starts_with('/')) throw Failure(SKEP_E_INVALID, "run_dir: not absolute");
  if (node_) {
    if (node_->config == config) return json::object();
    throw Failure(SKEP_E_EXISTS, "net-bridge is already configured with other settings");
  }
  node_ = std::make_unique<Node>(config);
  return json::object();
}

json BridgeDriver::probe(const json&) {
  try {
    static_cast<void>(node().netlink.link("lo"));
  } catch (const Failure& failure) {
    return {{"state", "broken"}, {"reason", failure.what()}};
  }
  return {{"state", "ready"}, {"reason", ""}};
}

NetworkEntry BridgeDriver::network_entry(const Fields& in) {
  NetworkEntry entry;
  entry.id = in.id("network");
  const Config& config = node().config;
  const std::string subnet = in.text("subnet", "");
  entry.subnet = subnet.empty() ? config.subnet : checked_subnet(subnet);
  // The network with the driver's default subnet uses the default bridge. Every other network gets
  // a separate bridge, named after the network's id.
  entry.device =
      entry.subnet == config.subnet ? config.bridge : sdk::interface_name("skb", entry.id);
  entry.internal = in.boolean("internal", /*fallback=*/false);
  if (entry.internal) entry.device = sdk::interface_name(kInternalBridgePrefix, entry.id);
  const std::string gateway = in.text("gateway", "");
  entry.gateway = gateway.empty() ? entry.subnet.first + 1 : checked_address(gateway, "gateway");
  if (!entry.subnet.contains(entry.gateway) || entry.gateway == entry.subnet.first ||
      entry.gateway == entry.subnet.last()) {
    throw Failure(SKEP_E_INVALID, "gateway: " + to_text(entry.gateway) +
                                      " is not a host address of subnet " + to_text(entry.subnet));
  }
  const int64_t mtu = in.integer("mtu", 0);
  entry.mtu = mtu == 0 ? node().mtu : checked_mtu(mtu);
  return entry;
}

// The sysctl that enables IPv4 forwarding on this bridge. It changes along with the global
// ip_forward, but can also be turned off separately.
net::Sysctls bridge_forwarding(const NetworkEntry& network) {
  return {{"ipv4/conf/" + network.device + "/forwarding", network.internal ? 0 : 1}};
}

void BridgeDriver::raise(const NetworkEntry& network) {
  Netlink& netlink = node().netlink;
  netlink.make_bridge(network.device, mac_of(network.gateway), alias_of(network.id));
  net::correct_link(netlink, bridge_spec(network));
  apply_firewall();
  net::write_sysctls(bridge_forwarding(network));
}

void BridgeDriver::apply_firewall() {
  std::vector<Firewall::Rule> rules;
  for (const NetworkEntry& network : networks_.networks()) {
    rules.push_back({to_text(network.subnet), network.device});
  }
  node().firewall.apply(rules, node().netlink.links());
  change_host_firewalls(rules.empty() ? HostFirewalls::Goal::close : HostFirewalls::Goal::open);
}

// Adds or removes the rules that let containers' traffic through other programs' firewalls.
// Problems are only logged, because containers that need no forwarding still work.
void BridgeDriver::change_host_firewalls(HostFirewalls::Goal goal) {
  for (const std::string& sentence : node().host_firewalls.visit(goal))
    log(SKEP_LOG_WARNING, sentence);
}

json BridgeDriver::create(const json& request) {
  const NetworkEntry entry = network_entry(Fields(request));
  const std::lock_guard lock(shape_);
  // Note what exists already, so that the cleanup after a failure doesn't remove it.
  const bool known = node().netlink.link(entry.device).has_value();
  const bool noted = networks_.network(entry.id).has_value();
  networks_.add(entry);
  Rollback rollback(
      [&] {
        if (!noted) networks_.remove(entry.id);
        if (!known) node().netlink.remove_link(entry.device);
        if (!noted) apply_firewall();
      },
      [this](std::string_view worse) { log(SKEP_LOG_WARNING, worse); });
  raise(entry);
  json reply = network_reply(entry);
  rollback.keep();
  return reply;
}

// Builds the JSON field by field, not from an initializer list: the list's temporary json values
// allocate in their destructors, which would terminate the process if memory ran out.
json BridgeDriver::network_reply(const NetworkEntry& entry) {
  json handle = json::object();
  handle["version"] = kHandleVersion;
  handle["network"] = entry.id;
  handle["subnet"] = to_text(entry.subnet);
  handle["gateway"] = to_text(entry.gateway);
  handle["mtu"] = entry.mtu;
  if (entry.internal) handle["internal"] = true;
  json reply = json::object();
  reply["subnet"] = to_text(entry.subnet);
  reply["gateway"] = to_text(entry.gateway);
  reply["mtu"] = entry.mtu;
  reply["device"] = entry.device;
  reply["handle"] = std::move(handle);
  return reply;
}

// The node's static ARP entry for an endpoint. Its interface index is 0 if the bridge is missing.
net::StaticEntry BridgeDriver::neighbour_of(const EndpointEntry& endpoint) {
  const std::optional<LinkInfo> bridge =
      node().netlink.link(networks_.require_network(endpoint.network).device);
  return {bridge ? bridge->index : 0, to_text(endpoint.address), endpoint.mac};
}

void BridgeDriver::remove_orphan_neighbours() {
  std::set<int> bridges;
  for (const LinkInfo& bridge : node().netlink.own_bridges()) bridges.insert(bridge.index);
  // Read the kernel's static entries before listing our endpoints. In the other order, an endpoint
  // that joins between the two reads would be missing, and its entry would look like an orphan.
  const std::set<net::StaticEntry> entries = net::static_entries(node().netlink);
  std::set<std::string> addresses;
  for (const EndpointEntry& endpoint : networks_.endpoints())
    addresses.insert(to_text(endpoint.address));
  for (const net::StaticEntry& entry : entries) {
    if (entry.table == 0 && bridges.contains(entry.link) && !addresses.contains(entry.address))
      net::remove_entry(node().netlink, entry);
  }
}

// Removes the bridge, and any of our veths that are still attached to it from endpoints that the
// driver no longer knows.
void BridgeDriver::remove_bridge(const LinkInfo& bridge) {
  Netlink& netlink = node().netlink;
  for (const LinkInfo& port : netlink.ports(bridge.index)) {
    if (port.ours) netlink.remove_link(port.name);
  }
  netlink.remove_link(bridge.name);
}

json BridgeDriver::remove(const json& request) {
  const std::lock_guard lock(shape_);
  const std::string id = Fields(request).id("network");
  const std::optional<NetworkEntry> gone = networks_.remove(id);
  Rollback rollback(
      [&] {
        if (gone) networks_.add(*gone);  // so that a retry finds it
      },
      [this](std::string_view worse) { log(SKEP_LOG_WARNING, worse); });
  if (gone) {
    const std::optional<LinkInfo> bridge = node().netlink.link(gone->device);
    if (bridge) remove_bridge(*bridge);
  }
  // After a restart of the driver, `networks_` lacks any network that skepd hasn't restored. So
  // also look for the network's bridge by its interface alias, which is derived from the id.
  for (const LinkInfo& bridge : node().netlink.own_bridges()) {
    if (bridge.alias == alias_of(id)) remove_bridge(bridge);
  }
  apply_firewall();
  rollback.keep();
  return json::object();
}

json BridgeDriver::endpoint_reply(const EndpointEntry& endpoint) {
  const NetworkEntry network = networks_.require_network(endpoint.network);
  const std::string address = with_prefix(network, endpoint.address);
  json handle = json::object();
  handle["version"] = kHandleVersion;
  handle["network"] = endpoint.network;
  handle["endpoint"] = endpoint.id;
  handle["address"] = address;
  handle["mac"] = endpoint.mac;
  json reply = json::object();
  reply["address"] = address;
  reply["mac"] = endpoint.mac;
  reply["gateway"] = to_text(network.gateway);
  reply["handle"] = std::move(handle);
  return reply;
}

json BridgeDriver::endpoint_create(const json& request) {
  const Fields in(request);
  const std::string id = in.id("endpoint");
  std::optional<uint32_t> wanted;
  if (const std::string address = in.text("address", ""); !address.empty()) {
    wanted = checked_address(address, "address");
  }
  const std::string network = in.id("network");
  const bool known = networks_.endpoint(network, id).has_value();
  const EndpointEntry made = networks_.add_endpoint(network, id, wanted, in.text("mac", ""));
  Rollback rollback(
      [&] {
        if (!known) networks_.remove_endpoint(network, id);
      },
      [this](std::string_view worse) { log(SKEP_LOG_WARNING, worse); });
  json reply = endpoint_reply(made);
  rollback.keep();
  return reply;
}

json BridgeDriver::endpoint_remove(const json& request) {
  const Fields in(request);
  // Remove the veth, in case leave() was never called. A leftover veth would keep using the address
  // that is freed below.
  leave(request);
  networks_.remove_endpoint(in.id("network"), in.id("endpoint"));
  return json::object();
}

json BridgeDriver::join(const json& request) {
  const Fields in(request);
  const std::string network_id = in.id("network");
  const std::string interface = in.text("interface", "eth0");
  check_interface_name(interface, "interface");
  const bool default_route = in.boolean("default_route", /*fallback=*/true);
  const EndpointEntry endpoint = networks_.require_endpoint(network_id, in.id("endpoint"));
  const NetworkEntry network = networks_.require_network(network_id);
  net::VethPair pair = pair_of(network, endpoint.id);
  pair.netns = in.at("netns").text(1);
  pair.interface = {interface, network.mtu, endpoint.mac, with_prefix(network, endpoint.address)};
  if (default_route || !network.internal) pair.interface.gateway = to_text(network.gateway);
  // Replies from the container's published ports must leave through this bridge, even if the
  // container's default route is on another network.
  if (!default_route && !network.internal) pair.interface.gateway_source = pair.interface.address;
  restrict_pair(node().config, network, in, pair);
  net::connect_pair(node().netlink, pair);
  net::add_entry(node().netlink, neighbour_of(endpoint));
  joined_.remember(pair);
  // Another program's firewall, such as firewalld, blocks containers again when it starts or
  // reloads. The periodic drift check notices that, but doesn't run while the node has no tasks. So
  // if it hasn't run lately, open those firewalls now.
  if (node().host_firewalls.unwatched()) change_host_firewalls(HostFirewalls::Goal::open);
  json reply = json::object();
  reply["interface"] = interface;
  return reply;
}

json BridgeDriver::leave(const json& request) {
  const Fields in(request);
  const std::string endpoint = in.id("endpoint");
  joined_.forget(endpoint);
  node().netlink.remove_link(port_name(endpoint));
  if (const auto known = networks_.endpoint(in.text("network", ""), endpoint)) {
    const net::StaticEntry neighbour = neighbour_of(*known);
    if (neighbour.link != 0) net::remove_entry(node().netlink, neighbour);
  }
  return json::object();
}

json BridgeDriver::check(const json& request) {
  const Fields in(request);
  const std::string network_id = in.id("network");
  const std::string endpoint = request.contains("endpoint") ? in.id("endpoint") : "";
  if (!endpoint.empty()) networks_.require_endpoint(network_id, endpoint);
  const std::lock_guard lock(shape_);
  const NetworkEntry network = networks_.require_network(network_id);
  net::Drift drift = net::confirmed([&](net::Drift& found) {
    const std::vector<net::VethPair> pairs = joined_.select(pair_of(network, endpoint));
    const net::LinkSnapshot links(node().netlink);
    net::LinkSpec bridge = bridge_spec(network);
    for (const net::VethPair& pair : pairs) {
      const std::string& address = pair.interface.address;
      if (!address.empty()) bridge.neighbours[os::without_prefix(address)] = pair.interface.mac;
    }
    links.compare(bridge, "bridge " + network.device, found);
    for (const net::VethPair& pair : pairs) net::compare_pair(links, pair, found);
  });
  if (!Forwarding::enabled()) {
    drift.push_back(std::string("/proc/sys/net/") + kForwardingSwitch + " is 0");
  } else if (drift.empty()) {  // a missing bridge has no settings
    drift = net::sysctl_drift(bridge_forwarding(network));
  }
  if (!node().firewall.intact())
    drift.push_back("nftables " + node().firewall.table() + " is missing or was changed");
  // The rules that we add to other programs' firewalls are shared by all networks. Check them for
  // drift only once, as part of the default network's check.
  if (network.device == node().config.bridge && endpoint.empty()) {
    node().firewall.settle_disputes();
    if (!node().firewall.fits(node().netlink.links()))
      drift.emplace_back(
          "a bridge that is named like Docker's has gained or lost a way to other machines");
    for (std::string& sentence : node().host_firewalls.visit(HostFirewalls::Goal::check))
      drift.push_back(std::move(sentence));
  }
  return {{"drift", drift}};
}

json BridgeDriver::list(const json&) {
  json networks = json::array();
  for (const NetworkEntry& network : networks_.networks()) {
    networks.push_back({{"network", network.id},
                        {"subnet", to_text(network.subnet)},
                        {"gateway", to_text(network.gateway)},
                        {"device", network.device}});
  }
  json endpoints = json::array();
  for (const EndpointEntry& endpoint : networks_.endpoints()) {
    endpoints.push_back({{"network", endpoint.network},
                         {"endpoint", endpoint.id},
                         {"address", endpoint_reply(endpoint).at("address")},
                         {"mac", endpoint.mac}});
  }
  return {{"networks", networks}, {"endpoints", endpoints}};
}

json BridgeDriver::firewall_check(const json& request) {
  std::vector<InputPort> ports;
  for (const json& one : request.at("ports"))
    ports.push_back({Fields(one).text("protocol", "tcp"), Fields(one).integer("port", 0)});
  json closed = json::array();
  for (const auto& [port, closure] : node().host_firewalls.closed_among(ports)) {
    closed.push_back({{"protocol", port.protocol},
                      {"port", port.number},
                      {"command", closure.command},
                      {"partly", closure.partly}});
  }
  return {{"closed", closed}};
}

// Reconnects an endpoint's veth to its bridge, in case the bridge was deleted and then recreated.
void BridgeDriver::plug_in(const EndpointEntry& endpoint) {
  Netlink& netlink = node().netlink;
  const NetworkEntry network = networks_.require_network(endpoint.network);
  const std::optional<LinkInfo> bridge = netlink.link(network.device);
  const std::optional<LinkInfo> port = netlink.link(port_name(endpoint.id));
  if (!bridge || !port || port->master == bridge->index) return;
  log(SKEP_LOG_INFO, "link " + port->name + " is a port of bridge " + network.device + " again");
  netlink.make_port(port->index, bridge->index);
}

json BridgeDriver::restore(const json& request) {
  const json handle = request.value("handle", json());
  const std::string id = Fields(request).id("id");
  // The handle is the JSON that we returned when this network or endpoint was created, for the
  // plugin host to store. It is null if that reply never arrived. Any leftovers are cleaned up when
  // the id is created again or removed.
  if (handle.is_null()) throw Failure(SKEP_E_NOTFOUND, "nothing is known of " + id);
  if (!handle.is_object() || handle.value("version", 0) != kHandleVersion) {
    throw Failure(SKEP_E_PRECONDITION,
                  "the handle of " + id + " is of a version that this driver does not know");
  }
  if (handle.contains("endpoint")) {
    const EndpointEntry endpoint = networks_.add_endpoint(
        handle.at("network").get<std::string>(), handle.at("endpoint").get<std::string>(),
        checked_address(handle.at("address").get<std::string>(), "address"),
        handle.at("mac").get<std::string>());
    plug_in(endpoint);
    return json::object();
  }
  // Here `handle` holds the saved settings of a network. Pass them to create(), which rebuilds the
  // network's bridge and firewall rules if a reboot has removed them.
  create(handle);
  return json::object();
}

json BridgeDriver::restore_done(const json& request) {
  const json named = request.value("ids", json());
  if (!named.is_array()) throw Failure(SKEP_E_INVALID, "ids: not a list");
  const auto ids = named.get<std::set<std::string>>();
  const std::lock_guard lock(shape_);
  std::set<std::string> ports;
  for (const EndpointEntry& endpoint : networks_.endpoints()) {
    if (ids.contains(endpoint.id)) continue;
    joined_.forget(endpoint.id);
    networks_.remove_endpoint(endpoint.network, endpoint.id);
  }
  // `ids` lists the objects that should exist. Keep the bridge port of every endpoint in it, even
  // if restore() couldn't rebuild our record of that endpoint. The data for restore() may have been
  // lost before the plugin host could save it.
  for (const std::string& id : ids) ports.insert(port_name(id));
  std::set<std::string> known;
  for (const NetworkEntry& network : networks_.networks()) known.insert(network.device);
  std::set<std::string> devices = known;
  devices.insert(node().config.bridge);
  for (const std::string& device : devices) {
    const std::optional<LinkInfo> bridge = node().netlink.link(device);
    if (!bridge || bridge->kind != "bridge") continue;
    for (const LinkInfo& port : node().netlink.ports(bridge->index)) {
      if (port.ours && !ports.contains(port.name)) {
        log(SKEP_LOG_INFO, "link " + port.name + " belongs to no endpoint and is removed");
        node().netlink.remove_link(port.name);
      }
    }
  }
  std::set<std::string> aliases;
  for (const std::string& id : ids) aliases.insert(alias_of(id));
  for (const LinkInfo& bridge : node().netlink.own_bridges()) {
    if (known.contains(bridge.name)) continue;
    if (aliases.contains(bridge.alias)) continue;
    log(SKEP_LOG_INFO, "bridge " + bridge.name + " belongs to no network and is removed");
    remove_bridge(bridge);
  }
  remove_orphan_neighbours();
  apply_firewall();
  return json::object();
}

using Me = BridgeDriver;
using sdk::op;

const void* BridgeDriver::interface(std::string_view id) noexcept {
  static const skep_base_1 base = {sizeof base,           0,
                                   op<&Me::capabilities>, op<&Me::configure>,
                                   op<&Me::probe>,        op<&Me::restore>,
                                   op<&Me::restore_done>, op<&Me::shutdown>};
  static const skep_network_1 network = {.struct_size = sizeof network,
                                         .create = op<&Me::create>,
                                         .remove = op<&Me::remove>,
                                         .endpoint_create = op<&Me::endpoint_create>,
                                         .endpoint_remove = op<&Me::endpoint_remove>,
                                         .join = op<&Me::join>,
                                         .leave = op<&Me::leave>,
                                         .check = op<&Me::check>,
                                         .list = op<&Me::list>,
                                         .firewall_check = op<&Me::firewall_check>};
  if (id == SKEP_BASE_1) return &base;
  if (id == SKEP_NETWORK_1) return &network;
  return nullptr;
}

}  // namespace skep::net_bridge

SKEP_DECLARE_NOTE("net-bridge", SKEP_VERSION, "skep.base/1 skep.network/1");

const skep_plugin* skep_plugin_query(void) {
  static const skep_plugin plugin = {
      sizeof plugin,
      SKEP_ABI_MAJOR,
      SKEP_ABI_MINOR,
      0,
      "net-bridge",
      SKEP_VERSION,
      "skep",
      "skep.base/1 skep.network/1",
      skep::net_bridge::kConfigSchema,
      skep::sdk::make_instance<skep::net_bridge::BridgeDriver>,
  };
  return &plugin;
}
