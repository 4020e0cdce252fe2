// Validates subnets, and a service's networks and ports. Also derives the addresses of nodes.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/networks.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <set>

#include "core/base/text.hpp"
#include "core/rules/network_attachments.hpp"
#include "core/rules/system_objects.hpp"
#include "core/rules/validate.hpp"

namespace skep::model {
namespace {

// Ranges that no subnet may use: 0.0.0.0/8, loopback, and everything from multicast upwards.
constexpr std::array<Cidr, 3> kSpecialRanges = {{{{0}, 8}, {{0x7f000000}, 8}, {{0xe0000000}, 3}}};
constexpr uint32_t kPoolPrefixMax = 29;   // Docker's limit
constexpr uint8_t kSubnetPrefixMax = 30;  // a gateway and one task
constexpr uint32_t kMtuMin = 576;         // what every IPv4 host must accept
constexpr uint32_t kMtuMax = 65485;       // the largest packet minus VXLAN's 50 bytes
constexpr size_t kDomainLengthMax = 253;
constexpr uint32_t kVxlanIdBits = 24;

Status validate_range(const std::string& field, Cidr range) {
  if (range.address != range.first()) {
    return fail(ErrorKind::invalid, field + ": " + range.str() +
                                        " has host bits set; it should be " +
                                        Cidr{range.first(), range.prefix}.str());
  }
  for (const Cidr special : kSpecialRanges) {
    if (!special.overlaps(range)) continue;
    return fail(ErrorKind::invalid,
                field + ": " + range.str() + " overlaps the reserved range " + special.str());
  }
  return {};
}

Status validate_mtu(const std::string& text) {
  const uint32_t mtu = parse_number<uint32_t>(text).value_or(0);
  if (mtu >= kMtuMin && mtu <= kMtuMax) return {};
  return fail(ErrorKind::invalid, "Options: " + std::string(kMtuOption) + " is '" + text +
                                      "'; expected a number from 576 to 65485");
}

bool is_host_of(Cidr subnet, Ipv4 address) {
  return address > subnet.first() && address < subnet.last();
}

Ipv4 gateway_of(const Subnet& subnet) {
  return subnet.gateway ? subnet.gateway : Ipv4{subnet.subnet.address.bits + 1};
}

Status validate_auxiliary(const Subnet& spec) {
  for (const auto& [name, text] : spec.auxiliary) {
    if (is_host_of(spec.subnet, Ipv4::parse(text).value_or(Ipv4()))) continue;
    return fail(ErrorKind::invalid, "IPAM.Config.AuxiliaryAddresses: '" + text.substr(0, 200) +
                                        "' is not a host of the subnet " + spec.subnet.str());
  }
  return {};
}

Status validate_subnet(const Subnet& spec) {
  const Cidr subnet = spec.subnet;
  if (subnet == Cidr{}) {
    return fail(ErrorKind::invalid,
                "IPAM.Config: an IP range, a gateway, an auxiliary address or a second entry needs "
                "a subnet");
  }
  SKEP_TRY(validate_range("IPAM.Config.Subnet", subnet));
  if (subnet.prefix > kSubnetPrefixMax) {
    return fail(ErrorKind::invalid,
                "IPAM.Config.Subnet: " + subnet.str() + " is smaller than a /30");
  }
  if (spec.gateway && !is_host_of(subnet, spec.gateway)) {
    return fail(ErrorKind::invalid, "IPAM.Config.Gateway: " + spec.gateway.str() +
                                        " is not a host of the subnet " + subnet.str());
  }
  SKEP_TRY(validate_auxiliary(spec));
  if (spec.ip_range == Cidr{}) return {};
  if (!subnet.overlaps(spec.ip_range) || spec.ip_range.prefix < subnet.prefix) {
    return fail(ErrorKind::invalid, "IPAM.Config.IPRange: " + spec.ip_range.str() +
                                        " is not inside the subnet " + subnet.str());
  }
  return validate_range("IPAM.Config.IPRange", spec.ip_range);
}

bool is_alias(std::string_view text) {
  return text.size() <= kDomainLengthMax &&
         std::ranges::all_of(split(text, '.'), [](const std::string& label) {
           return !label.empty() && label.size() <= kNameLengthMax && is_alphanumeric(label, "-_");
         });
}

}  // namespace

std::optional<NetworkScope> scope_of_driver(const NodeDescription& node,
                                            const std::string& driver) {
  const auto lists = [&](const char* type) {
    return std::ranges::count(node.plugins, EnginePlugin{type, driver}) > 0;
  };
  if (!lists(kNetworkPluginType)) return std::nullopt;
  const bool global = driver == kOverlayDriver || lists(kGlobalNetworkPluginType);
  return global ? NetworkScope::global : NetworkScope::swarm;
}

bool is_default_network_driver(std::string_view driver) {
  return driver == kBridgeNetwork || driver == kOverlayDriver;
}

Ipv4 seen_address(const Node& node) {
  return Ipv4::parse(node.status.address).value_or(Ipv4());
}

Ipv4 advertised_address(const Node& node) {
  const std::string place = node.manager ? node.manager->address : "";
  return Ipv4::parse(place.substr(0, place.rfind(':'))).value_or(Ipv4());
}

// Prefers the node's data path address, then its advertised address (only managers have one), and
// then the source address of its connection to the leader. The source address comes last because it
// may change when a manager becomes the leader.
Ipv4 tunnel_address(const Node& node) {
  if (node.data_path) return node.data_path;
  const Ipv4 advertised = advertised_address(node);
  return advertised ? advertised : seen_address(node);
}

std::array<Ipv4, 3> known_addresses(const Node& node) {
  return {seen_address(node), advertised_address(node), node.data_path};
}

bool is_remote_unicast(Ipv4 address) {
  const uint32_t first_byte = address.bits >> 24;
  return first_byte != 0 && first_byte != 127 && first_byte < 224;
}

Result<Cidr> parse_pool(const std::string& text, uint32_t subnet_size) {
  const std::optional<Cidr> pool = Cidr::parse(text);
  if (!pool)
    return fail(ErrorKind::invalid, "DefaultAddrPool: '" + text + "' is not an IPv4 subnet");
  SKEP_TRY(validate_range("DefaultAddrPool", *pool));
  if (subnet_size > kPoolPrefixMax)
    return fail(ErrorKind::invalid, "SubnetSize: must be at most 29");
  if (subnet_size < pool->prefix) {
    return fail(ErrorKind::invalid,
                fmt::format("SubnetSize: a /{} does not fit into the pool {}", subnet_size, text));
  }
  return *pool;
}

std::vector<Subnet> subnets_of(const Network& network) {
  const NetworkSpec& spec = network.spec;
  std::vector<Subnet> all = spec.more_subnets;
  for (Subnet& one : all) one.gateway = gateway_of(one);
  all.insert(all.begin(), Subnet{network.subnet, spec.ip_range, network.gateway, spec.auxiliary});
  return all;
}

Cidr choosable_address(const Network& network, Ipv4 address) {
  const auto reserves = [&](const auto& entry) { return entry.second == address.str(); };
  for (const Subnet& one : subnets_of(network)) {
    if (is_host_of(one.subnet, address) && address != one.gateway &&
        std::ranges::none_of(one.auxiliary, reserves))
      return {address, one.subnet.prefix};
  }
  return {};
}

Result<uint32_t> asked_vxlan_id(const NetworkSpec& spec) {
  const auto option = spec.options.find(std::string(kVxlanIdOption));
  if (option == spec.options.end()) return uint32_t{0};
  const std::string& text = option->second;
  const uint32_t id = parse_number<uint32_t>(text).value_or(0);
  if (id != 0 && id >> kVxlanIdBits == 0) return id;
  return fail(ErrorKind::invalid, "Options: " + option->first + " is '" + text.substr(0, 200) +
                                      "'; expected one number from 1 to 16777215");
}

std::optional<std::string> intended_option(std::string_view key) {
  const std::vector<std::string> known = {"encrypted", std::string(kMtuOption),
                                          std::string(kVxlanIdOption)};
  if (std::ranges::count(known, key) > 0) return std::nullopt;
  const std::string lower = lower_case(key.substr(0, kDomainLengthMax));
  const std::string last = split(lower, '.').back();
  if (last == "secure" || nearest_word(last, {"encrypt", "encrypted", "encryption"}))
    return "encrypted";
  if (last == "mtu") return std::string(kMtuOption);
  return nearest_word(lower, known);
}

Status validate_addressing(const NetworkSpec& spec) {
  const auto mtu = spec.options.find(std::string(kMtuOption));
  if (mtu != spec.options.end()) SKEP_TRY(validate_mtu(mtu->second));
  std::vector<Subnet> all = spec.more_subnets;
  all.insert(all.begin(), Subnet{spec.subnet, spec.ip_range, spec.gateway, spec.auxiliary});
  if (all.size() == 1 && all.front() == Subnet{}) return {};
  if (all.size() > kSubnetsMax)
    return fail(ErrorKind::invalid, "IPAM.Config: more than 32 subnets");
  for (size_t at = 0; at < all.size(); ++at) {
    SKEP_TRY(validate_subnet(all[at]));
    for (size_t before = 0; before < at; ++before) {
      if (!all[before].subnet.overlaps(all[at].subnet)) continue;
      return fail(ErrorKind::invalid, "IPAM.Config: the subnets " + all[before].subnet.str() +
                                          " and " + all[at].subnet.str() + " overlap");
    }
  }
  return {};
}

Status validate_network_attachments(const std::vector<NetworkAttachment>& networks) {
  const auto wrong = [](const std::string& why) {
    return fail(ErrorKind::invalid, "TaskTemplate.Networks: " + why);
  };
  if (networks.size() > kNetworkAttachmentsMax) return wrong("more than 256 networks");
  for (const NetworkAttachment& network : networks) {
    if (network.target.empty()) return wrong("a network has no Target");
    if (is_node_network(network.target) && !network.aliases.empty()) {
      return wrong("the network " + network.target + " has no names, so it takes no aliases");
    }
    if (network.aliases.size() > kAliasesMax) return wrong("more than 256 aliases on one network");
    if (join(network.aliases, "").size() > 8192)  // each task's DNS record has them all
      return wrong("more than 8 KiB of aliases on one network; use fewer");
    for (const std::string& alias : network.aliases) {
      if (!is_alias(alias)) return wrong("alias '" + alias.substr(0, 200) + "' is not a DNS name");
    }
  }
  return validate_attachment_options(networks);
}

Status validate_endpoint(const EndpointSpec& endpoint) {
  const auto wrong = [](const std::string& why) {
    return fail(ErrorKind::invalid, "EndpointSpec.Ports: " + why);
  };
  if (endpoint.ports.size() > kPortsMax) return wrong("more than 4096 ports");
  const auto of_host =
      static_cast<size_t>(std::ranges::count(endpoint.ports, PublishMode::host, &PortConfig::mode));
  if (of_host > kHostPortsMax) return wrong("more than 256 ports in host mode");
  if (endpoint.mode == EndpointMode::dnsrr && endpoint.ports.size() > of_host) {
    return wrong(
        "a port published with ingress mode can't be used with dnsrr mode; publish it with "
        "mode=host, or use the endpoint mode vip");
  }
  std::set<Port> published;
  for (const PortConfig& config : endpoint.ports) {
    if (config.target == 0) return wrong("a port has no TargetPort");
    if (config.name.size() > kNameLengthMax) return wrong("a name must be at most 63 characters");
    const Port port{config.published, config.protocol};
    if (port.number != 0 && !published.insert(port).second) {
      return wrong("port " + port_text(port) + " is published twice");
    }
  }
  return {};
}

Status validate_host_network(const ServiceSpec& spec) {
  if (!joins(spec.task, kHostNetwork)) return {};
  const auto wrong = [](const std::string& field, const std::string& what) {
    return fail(ErrorKind::invalid, field + ": a service on the host network can't " + what);
  };
  if (spec.task.networks.size() > 1) return wrong("TaskTemplate.Networks", "join another network");
  if (!ingress_ports_of(spec).empty()) {
    return wrong("EndpointSpec.Ports", "publish a port in ingress mode; use host mode, or no port");
  }
  for (const auto& [name, value] : spec.task.container.sysctls) {
    if (!name.starts_with("net.") && !name.starts_with("net/")) continue;
    return wrong("TaskTemplate.ContainerSpec.Sysctls", "set " + name + ", which is the node's");
  }
  return {};
}

Status validate_sidecar(const ServiceSpec& spec) {
  if (!spec.labels.contains(std::string(kNetworkOfLabel))) return {};
  const std::string field = "Labels: label 'skep.network-of'";
  const std::string owner = label_value(spec.labels, kNetworkOfLabel);
  SKEP_TRY(validate_name(field, owner));
  if (lower_case(owner) == lower_case(spec.name))
    return fail(ErrorKind::invalid, field + " must name another service");
  if (is_system_name(owner))
    return fail(ErrorKind::invalid, field + " can't name one of skep's own services");
  const ContainerSpec& container = spec.task.container;
  const std::pair<bool, const char*> own_settings[] = {
      {!spec.task.networks.empty(), "networks"},
      {spec.endpoint && !spec.endpoint->ports.empty(), "published ports"},
      {!container.hostname.empty() || !container.hosts.empty(), "host names"},
      {container.dns.value_or(DnsConfig()) != DnsConfig(), "DNS settings"},
  };
  for (const auto& [is_set, what] : own_settings) {
    if (!is_set) continue;
    return fail(ErrorKind::invalid, "a service that uses the network of " + owner + " can't have " +
                                        what + " of its own; give them to " + owner);
  }
  return {};
}

bool has_balancer(const Node& node) {
  return std::ranges::count(node.description.plugins, "Balancer", &EnginePlugin::type) > 0;
}

Status validate_overlay_endpoint_names(const std::vector<std::string>& names) {
  const auto is_plain = [](char letter) { return letter > ' ' && letter <= '~'; };
  size_t bytes = 0;
  for (const std::string& name : names) {
    if (name.empty() || !std::ranges::all_of(name, is_plain))
      return fail(ErrorKind::invalid, "Aliases: a name must be printable ASCII without spaces");
    bytes += name.size() + 1;
  }
  if (bytes > 0 && bytes <= kOverlayEndpointNameBytesMax) return {};
  return fail(
      ErrorKind::invalid,
      fmt::format("Aliases: a container's names on one network must have 1 to {} bytes in all",
                  kOverlayEndpointNameBytesMax));
}

bool is_node_network(std::string_view name) {
  return name == kHostNetwork || name == kBridgeNetwork;
}

Status refuse_local_network(std::string_view name) {
  if (name != kNoNetwork) return {};
  return fail(ErrorKind::denied,
              "network none cannot be used with services; to isolate a service, use a network "
              "created with --internal");
}

bool joins(const TaskSpec& spec, std::string_view node_network) {
  return std::ranges::any_of(
      spec.networks, [&](const NetworkAttachment& one) { return one.target == node_network; });
}

std::vector<NetworkId> overlays_of(const TaskSpec& spec) {
  std::vector<NetworkId> ids;
  for (const NetworkAttachment& attachment : spec.networks) {
    if (!is_node_network(attachment.target)) ids.push_back(network_of(attachment));
  }
  return ids;
}

std::vector<PortConfig> ingress_ports_of(const ServiceSpec& spec) {
  std::vector<PortConfig> ports = spec.endpoint.value_or(EndpointSpec()).ports;
  std::erase_if(ports, [](const PortConfig& port) { return port.mode != PublishMode::ingress; });
  return ports;
}

std::vector<PortConfig> host_ports_of(const ServiceSpec& spec) {
  std::vector<PortConfig> ports = spec.endpoint.value_or(EndpointSpec()).ports;
  std::erase_if(ports, [](const PortConfig& port) { return port.mode != PublishMode::host; });
  const bool on_host = joins(spec.task, kHostNetwork);
  for (PortConfig& port : ports) {
    port.name.clear();
    if (on_host) port.published = port.target;
  }
  std::sort(ports.begin(), ports.end());
  if (on_host) ports.erase(std::unique(ports.begin(), ports.end()), ports.end());
  return ports;
}

NetworkId network_of(const NetworkAttachment& attachment) {
  return NetworkId::parse(attachment.target).value_or(NetworkId{});
}

std::vector<NetworkId> required_overlays_of(const TaskSpec& spec) {
  return spec.reloads() ? std::vector<NetworkId>() : overlays_of(spec);
}

bool has_addresses_for(const Task& task, const TaskSpec& spec) {
  if (spec.reloads()) return true;  // it needs none to run
  for (const NetworkAttachment& network : spec.networks) {
    if (!network.address) continue;
    const NetworkAddress* held = address_on(task.addresses, network_of(network));
    if (held == nullptr || held->address.address != network.address) return false;
  }
  return std::ranges::equal(task.addresses, overlays_of(spec), {}, &NetworkAddress::network);
}

const NetworkAddress* address_on(const std::vector<NetworkAddress>& addresses, NetworkId network) {
  const auto found = std::ranges::find(addresses, network, &NetworkAddress::network);
  return found == addresses.end() ? nullptr : &*found;
}

Result<std::vector<PortConfig>> addressed_host_ports(const ServiceSpec& spec) {
  std::vector<PortConfig> ports = host_ports_of(spec);
  const auto label = spec.labels.find(std::string(kAddressLabel));
  if (label == spec.labels.end()) return ports;
  const auto wrong = [&](const std::string& why) {
    return fail(ErrorKind::invalid, "Labels: label '" + label->first + "': " + why);
  };
  if (joins(spec.task, kHostNetwork))
    return wrong("on the host network, the program chooses its address");
  const std::vector<std::string> entries = split(label->second, ',');
  if (entries.size() > kHostPortsMax) return wrong("more than 256 entries");
  for (const std::string& entry : entries) {
    const std::vector<std::string> parts = split(entry, ':');
    const Ipv4 address = Ipv4::parse(parts[0]).value_or(Ipv4());
    if (parts.size() != 2 || !address) return wrong("expected entries such as 127.0.0.1:5432/tcp");
    bool matched = false;
    for (PortConfig& port : ports) {
      if (const std::string text = port_text(port.on_node());
          text != parts[1] && text != parts[1] + "/tcp")
        continue;
      if (port.address && port.address != address)
        return wrong("port " + parts[1] + " can have one address only");
      port.address = address;
      matched = true;
    }
    if (!matched) return wrong(parts[1].substr(0, 20) + " isn't published in host mode");
  }
  return ports;
}

}  // namespace skep::model
