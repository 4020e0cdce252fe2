// Validates the settings of networks and endpoints, and converts them to and from handles (the JSON
// that the plugin host saves for a restart). A handle is validated as strictly as a request.
// SPDX-License-Identifier: Apache-2.0
#include "settings.hpp"

#include <netinet/ether.h>

#include "sdk/net/cidr.hpp"
#include "sdk/os/text.hpp"

namespace skep::net_vxlan {
namespace {

using sdk::Failure;
using sdk::Ipv4Subnet;

constexpr int kHandleVersion = 1;
constexpr const char* kMtuOption = "com.docker.network.driver.mtu";
constexpr int64_t kMtuMin = 576;  // every IPv4 host accepts it
constexpr int64_t kMtuMax = 65535 - kTunnelOverheadBytes;
constexpr Ipv4Subnet kInnerSubnet = {0xf1000000, 16};

uint32_t host_of(const Ipv4Subnet& subnet, const std::string& text, const std::string& field) {
  const std::optional<uint32_t> address = os::ipv4_of(text);
  if (address && subnet.is_host(*address)) return *address;
  throw Failure(SKEP_E_INVALID, "\"" + field + "\" must be a host's address in " + subnet.text());
}

uint32_t asked_mtu(const sdk::CreateNetwork& request) {
  std::optional<int64_t> mtu;
  if (request.mtu != 0) mtu = request.mtu;
  if (const auto option = request.options.find(kMtuOption); option != request.options.end()) {
    mtu = os::parse_number<int64_t>(option->second).value_or(0);
  }
  if (mtu && (*mtu < kMtuMin || *mtu > kMtuMax)) {
    throw Failure(SKEP_E_INVALID, "\"mtu\" must be from 576 to 65485");
  }
  return static_cast<uint32_t>(mtu.value_or(0));
}

std::string mac_text(const uint8_t* bytes) {
  std::array<char, 18> text{};
  std::snprintf(text.data(), text.size(), "%02x:%02x:%02x:%02x:%02x:%02x", bytes[0], bytes[1],
                bytes[2], bytes[3], bytes[4], bytes[5]);
  return text.data();
}

}  // namespace

std::vector<SubnetSettings> NetworkSettings::subnets() const {
  std::vector<SubnetSettings> all = more_subnets;
  all.insert(all.begin(), SubnetSettings{subnet, gateway});
  return all;
}

SubnetSettings NetworkSettings::subnet_with(const std::string& address) const {
  const std::optional<uint32_t> number = os::ipv4_of(address);
  for (const SubnetSettings& one : subnets()) {
    if (number && one.subnet.is_host(*number)) return one;
  }
  throw Failure(SKEP_E_INVALID, "\"address\" must be a host's address in " + subnet.text() +
                                    (more_subnets.empty() ? "" : " or another of its subnets"));
}

sdk::Tunnel NetworkSettings::device_tunnel() const {
  if (!encryption) return tunnel;
  const std::string& inner = encryption->address;
  return {tunnel.id, tunnel.port, is_ingress() ? inner : wireguard_address(inner)};
}

std::string wireguard_address(const std::string& inner) {
  return Ipv4Subnet::text_of(Ipv4Subnet::number_of(inner).value_or(0) + kInnerSubnet.size());
}

std::string mac_of(uint32_t address) {
  const auto byte = [&](int shift) { return static_cast<uint8_t>(address >> shift); };
  const uint8_t bytes[] = {0x02, 0x42, byte(24), byte(16), byte(8), byte(0)};
  return mac_text(bytes);
}

std::string checked_mac(const std::string& text) {
  ether_addr mac{};
  if (!ether_aton_r(text.c_str(), &mac) || (mac.ether_addr_octet[0] & 1) != 0) {
    throw Failure(SKEP_E_INVALID, "\"mac\" must be a unicast MAC address");
  }
  return mac_text(mac.ether_addr_octet);
}

NetworkSettings network_settings(const sdk::CreateNetwork& request) {
  const Ipv4Subnet subnet = Ipv4Subnet::read(request.subnet, "subnet");
  const uint32_t gateway =
      request.gateway.empty() ? subnet.first + 1 : host_of(subnet, request.gateway, "gateway");
  if (!request.tunnel) throw Failure(SKEP_E_INVALID, "\"tunnel\" is missing");
  if (request.ingress != (request.tunnel->id == 0)) {
    throw Failure(SKEP_E_INVALID,
                  "\"tunnel.id\" must be 0 for the ingress network, and only for it");
  }
  NetworkSettings settings{request.network, subnet, gateway, *request.tunnel, asked_mtu(request)};
  for (const sdk::NetworkSubnet& one : request.more_subnets) {
    const Ipv4Subnet more = Ipv4Subnet::read(one.subnet, "more_subnets.subnet");
    settings.more_subnets.push_back({more, host_of(more, one.gateway, "more_subnets.gateway")});
  }
  if (request.encryption) host_of(kInnerSubnet, request.encryption->address, "encryption.address");
  settings.encryption = request.encryption;
  return settings;
}

sdk::ListedEndpoint endpoint_settings(const NetworkSettings& network,
                                      const sdk::CreateEndpoint& request) {
  const SubnetSettings home = network.subnet_with(request.address);
  const uint32_t address = host_of(home.subnet, request.address, "address");
  if (address == home.gateway) throw Failure(SKEP_E_EXISTS, "\"address\" is the gateway's");
  return {request.network, request.endpoint, home.subnet.text_of_host(address),
          request.mac.empty() ? mac_of(address) : checked_mac(request.mac)};
}

sdk::json handle_of(const NetworkSettings& network) {
  sdk::json handle = {{"version", kHandleVersion},
                      {"subnet", network.subnet.text()},
                      {"gateway", Ipv4Subnet::text_of(network.gateway)},
                      {"mtu", network.mtu},
                      {"tunnel", network.tunnel.id},
                      {"port", network.tunnel.port},
                      {"local", network.tunnel.local}};
  for (const SubnetSettings& one : network.more_subnets) {
    handle["more_subnets"].push_back(
        {{"subnet", one.subnet.text()}, {"gateway", Ipv4Subnet::text_of(one.gateway)}});
  }
  if (const std::optional<sdk::Encryption>& way = network.encryption)
    handle["encryption"] = {{"address", way->address}, {"port", way->port}};
  return handle;
}

sdk::json handle_of(const sdk::ListedEndpoint& endpoint) {
  return {{"version", kHandleVersion},
          {"network", endpoint.network},
          {"address", endpoint.address},
          {"mac", endpoint.mac}};
}

bool is_endpoint_handle(const sdk::json& handle) {
  if (!handle.contains("version") || handle.at("version") != kHandleVersion) {
    throw Failure(SKEP_E_PRECONDITION, "the handle is of a version that this driver doesn't know");
  }
  return handle.contains("network");
}

NetworkSettings network_of_handle(const sdk::RestoreNetworkObject& object) {
  const sdk::Fields handle(object.handle);
  const sdk::Tunnel tunnel{handle.integer("tunnel"), handle.integer("port"), handle.text("local")};
  const auto read_subnet = [](const sdk::Fields& one) {
    return sdk::NetworkSubnet{one.text("subnet"), one.text("gateway")};
  };
  std::optional<sdk::Encryption> encryption;
  if (handle.has("encryption")) {
    const sdk::Fields way = handle.object("encryption");
    encryption = sdk::Encryption{way.text("address"), way.integer("port")};
  }
  return network_settings({.network = object.id,
                           .subnet = handle.text("subnet"),
                           .gateway = handle.text("gateway"),
                           .mtu = handle.integer("mtu"),
                           .ingress = tunnel.id == 0,
                           .tunnel = tunnel,
                           .more_subnets = handle.objects("more_subnets", read_subnet),
                           .encryption = encryption});
}

sdk::CreateEndpoint endpoint_of_handle(const sdk::RestoreNetworkObject& object) {
  const sdk::Fields handle(object.handle);
  return {handle.id("network"), object.id, handle.text("address"), handle.text("mac")};
}

}  // namespace skep::net_vxlan
