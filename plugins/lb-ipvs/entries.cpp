// Computes a service's IPVS entries and nftables elements. The sets are defined in
// ingress_rules.cpp and overlay.cpp.
// SPDX-License-Identifier: Apache-2.0
#include "entries.hpp"

#include "ingress.hpp"
#include "sdk/net/cidr.hpp"
#include "skep/cpp/network.hpp"

namespace skep::lb_ipvs {
namespace {

constexpr uint32_t kAliasFirst = 0xf0000100;  // 240.0.1.0
constexpr uint32_t kAliasCount = 0xffff00;    // up to 240.255.255.255

void refuse_if(bool asked, const std::string& what) {
  if (asked) throw sdk::Failure(SKEP_E_INVALID, "lb-ipvs doesn't support " + what);
}

uint32_t ipv4(const std::string& text) {
  const std::optional<uint32_t> number = sdk::Ipv4Subnet::number_of(text);
  refuse_if(number.value_or(0) == 0, "the address " + text);
  return *number;
}

uint16_t protocol_of(const sdk::LbPort& port) {
  return port.protocol == "tcp" ? IPPROTO_TCP : IPPROTO_UDP;
}

std::string port_key(const sdk::LbPort& port, int64_t number) {
  return std::to_string(protocol_of(port)) + " . " + std::to_string(number);
}

// The first and last address of a network. The SDK has checked the form of `cidr`.
std::pair<uint32_t, uint32_t> range_of(const std::string& cidr) {
  const std::optional<uint32_t> number = os::ipv4_of(cidr);
  refuse_if(!number, "the network " + cidr);
  const uint32_t mask = mask_of(static_cast<int>(os::prefix_of(cidr).value()));
  return {*number & mask, *number | ~mask};
}

std::string range_key(const std::string& cidr) {
  const auto [first, last] = range_of(cidr);
  return sdk::Ipv4Subnet::text_of(first) + " . " + sdk::Ipv4Subnet::text_of(last);
}

Frontend frontend_of(const std::string& address, const sdk::LbPort& port) {
  return {0, protocol_of(port), ipv4(address), static_cast<uint16_t>(port.published)};
}

std::string hex(uint32_t number, int digits_min) {
  std::array<char, 9> text = {};
  std::snprintf(text.data(), text.size(), "%0*x", digits_min, number);
  return text.data();
}

// The header bytes that address `backend` in the ingress tunnel, as one hexadecimal number: VXLAN
// id, a reserved byte, and both inner MACs (docs/drivers/tunnel.md).
std::string envelope_of(const RealServer& backend) {
  return "0x" + hex(backend.port, 1) + "000242" + hex(backend.address, 8) + "024200000001";
}

}  // namespace

void Entries::add(const Entries& other) {
  table.insert(other.table.begin(), other.table.end());
  frontends.insert(other.frontends.begin(), other.frontends.end());
  backends.insert(other.backends.begin(), other.backends.end());
  locals.insert(other.locals.begin(), other.locals.end());
}

Entries Translator::entries_of(const sdk::LbService& service, const TaskNetworks& networks) {
  Entries entries;
  if (options_.ingress) {
    for (const sdk::LbPort& port : service.ports) add_port(entries, service, port);
    add_locals(entries, service, networks);
    return entries;
  }
  for (const std::string& vip : service.vips) {
    for (const sdk::LbPort& port : service.ports)
      add_frontend(entries, service, frontend_of(vip, port), port);
    if (service.ports.empty()) add_frontend(entries, service, {.mark = ipv4(vip)}, {});
    entries.frontends.insert({"marks", vip + " : 0x" + hex(ipv4(vip), 8)});
  }
  return entries;
}

void Translator::add_port(Entries& entries, const sdk::LbService& service,
                          const sdk::LbPort& port) {
  const Frontend frontend = frontend_of(kDirectorAddress, port);
  add_frontend(entries, service, frontend, port);
  const std::string number = std::to_string(port.published);
  if (port.address.empty()) {
    entries.frontends.insert({port.protocol + "_ports", number});
  } else {
    const std::string address = sdk::Ipv4Subnet::text_of(ipv4(port.address));
    entries.frontends.insert({port.protocol + "_bound", address + " . " + number});
  }
  for (const std::string& excepted : port.except) {
    const std::string address = sdk::Ipv4Subnet::text_of(ipv4(excepted));
    entries.frontends.insert({"yielded", address + " . " + port_key(port, port.published)});
  }
  if (port.protocol == "udp")
    entries.frontends.insert({"udp_numbers", "0x" + hex(frontend.port, 1)});
  const std::string key = port_key(port, port.published);
  if (service.heeds_firewall) entries.frontends.insert({"heeding", key});
  if (service.allow.empty()) return;
  const uint32_t node = sdk::Ipv4Subnet::number_of(options_.node_address).value_or(0);
  bool allows_node = false;
  for (const std::string& cidr : service.allow) {
    entries.frontends.insert({"allowed", key + " . " + range_key(cidr)});
    const auto [first, last] = range_of(cidr);
    allows_node = allows_node || (first <= node && node <= last);
  }
  entries.frontends.insert({"restricted", key});
  if (!allows_node) entries.frontends.insert({"closed_to_containers", key});
}

void Translator::add_locals(Entries& entries, const sdk::LbService& service,
                            const TaskNetworks& networks) const {
  std::vector<sdk::LbPort> served = service.closed_ports;
  for (const sdk::LbPort& port : service.ports) {
    if (port.address.empty()) served.push_back(port);
  }
  for (const sdk::LbBackend& backend : service.backends) {
    if (!is_local(backend)) continue;
    const std::string key = sdk::Ipv4Subnet::text_of(ipv4(backend.address)) + " . ";
    for (const sdk::LbPort& port : served) {
      if (const int64_t target = target_of(backend, port))
        entries.locals.insert({"served", key + port_key(port, target)});
    }
    entries.servers_by_task.try_emplace(backend.task);  // also if every port is closed
    if (!networks.contains(backend.task)) continue;
    for (const std::string& cidr : networks.at(backend.task))
      entries.locals.insert({"shadowed", key + range_key(cidr)});
  }
}

bool Translator::is_local(const sdk::LbBackend& backend) const {
  return backend.node_address.empty() || backend.node_address == options_.node_address;
}

void Translator::add_frontend(Entries& entries, const sdk::LbService& service,
                              const Frontend& frontend, const sdk::LbPort& port) {
  VirtualService& made = entries.table[frontend];
  made.scheduler = options_.scheduler;
  for (const sdk::LbBackend& backend : service.backends) {
    const int64_t target = target_of(backend, port);
    // A backend that overrides the target port with 0 takes no new flows for this port, so treat it
    // as draining. If the service's own `port.target` is 0, the 0 has another meaning: all ports
    // are forwarded.
    const bool draining = backend.draining || (target == 0 && port.target != 0);
    RealServer server = {ipv4(backend.address),
                         static_cast<uint16_t>(target != 0 ? target : port.target)};
    const std::string& node = backend.node_address;
    if (options_.ingress && !is_local(backend)) {
      const std::string envelope = envelope_of(server);
      // In IPVS, a backend on another node has a made-up address, its alias. A client may connect
      // from one source port to several nodes and ports, and the backend's node must be able to
      // tell those flows apart. So the alias depends on this node's address and on the published
      // port.
      server.address = alias_of(options_.node_address + hex(frontend.port, 4) + backend.task +
                                hex(ipv4(node), 8) + envelope);
      const std::string key = sdk::Ipv4Subnet::text_of(server.address) + " : ";
      entries.backends.insert({{"nodes", key + node}, {"envelopes", key + envelope}});
    }
    made.weights[server] += draining ? 0u : 1u;
    entries.servers_by_task[backend.task].insert(server);
  }
}

uint32_t Translator::alias_of(const std::string& identity) {
  const uint64_t hash = std::stoull(sdk::interface_name("", identity), nullptr, 16);
  for (uint32_t step = 0; step < kAliasCount; ++step) {
    const uint32_t alias = kAliasFirst + static_cast<uint32_t>((hash + step) % kAliasCount);
    if (aliases_.try_emplace(alias, identity).first->second == identity) return alias;
  }
  throw sdk::Failure(SKEP_E_EXHAUSTED, "lb-ipvs has no address left for a backend");
}

void Translator::free_aliases(const Entries& before, const Entries& after) {
  for (const Element& element : before.backends) {
    if (after.backends.contains(element)) continue;
    aliases_.erase(ipv4(element.text.substr(0, element.text.find(' '))));
  }
}

}  // namespace skep::lb_ipvs
