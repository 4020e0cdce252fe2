// Checks that a balancer with the capability `common_tunnel` can share a cluster with the shipped ones.
//
// The kit plays the other node with a plain UDP socket, and compares the VXLAN packets with docs/drivers/tunnel.md:
// first a request for a backend over there, and then the reply to a request for a backend here.
// SPDX-License-Identifier: Apache-2.0
#include <arpa/inet.h>
#include <fmt/format.h>
#include <poll.h>

#include "lib/conformance/lb/lb_kind.hpp"
#include "lib/conformance/lb/testbed.hpp"
#include "lib/conformance/network/wiring.hpp"

namespace skep::conformance {
namespace {

constexpr uint16_t kTunnelPort = 4'790;
constexpr const char* kOtherNode = "192.0.2.3";
constexpr const char* kOtherBackend = "10.214.0.99";
constexpr const char* kOtherClient = "198.51.100.7";
constexpr uint32_t kReplyTunnelId = 0xff'ffff;
// Offsets in a packet: VXLAN's header, Ethernet's, and then the IPv4 packet.
constexpr size_t kIdAt = 4, kToMacAt = 8, kFromMacAt = 14, kIpAt = 22, kFromIpAt = kIpAt + 12,
                 kToIpAt = kIpAt + 16;

std::string big_endian(uint64_t value, size_t bytes) {
  std::string text;
  while (bytes-- > 0) text += static_cast<char>(value >> (8 * bytes));
  return text;
}

std::string address_bytes(const std::string& address) {
  return big_endian(ntohl(inet_addr(address.c_str())), 4);
}

std::string mac_of(const std::string& address) {
  return big_endian(0x0242, 2) + address_bytes(address);
}

// RFC 1071. Requires: `bytes` has an even length.
std::string checksum(const std::string& bytes) {
  uint32_t sum = 0;
  for (size_t at = 0; at < bytes.size(); at += 2)
    sum += static_cast<uint8_t>(bytes[at]) * 256U + static_cast<uint8_t>(bytes[at + 1]);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  return big_endian(~sum, 2);
}

// The other node's packet with a client's TCP SYN for `backend`.
std::string tunnelled_syn(const std::string& backend, uint16_t published) {
  const std::string addresses = address_bytes(kOtherClient) + address_bytes(kOtherNode);
  std::string ip = big_endian(0x4500'0028'0000'4000, 8) + big_endian(0x4006'0000, 4) + addresses;
  ip.replace(10, 2, checksum(ip));
  std::string tcp = big_endian(40'000, 2) + big_endian(published, 2) + big_endian(1, 4) +
                    big_endian(0, 4) + big_endian(0x5002'ffff'0000'0000, 8);
  tcp.replace(16, 2, checksum(addresses + big_endian(0x0006'0014, 4) + tcp));
  return big_endian(0x0800'0000, 4) + big_endian(Servers::kPort, 3) + '\0' + mac_of(backend) +
         big_endian(0x0242U ^ published, 2) + big_endian(1, 4) + big_endian(0x0800, 2) + ip + tcp;
}

// The next IPv4 packet in the tunnel; empty if none comes.
std::string next_packet(const Socket& tunnel) {
  for (pollfd wait{tunnel.get(), POLLIN, 0};
       poll(&wait, 1, static_cast<int>(kPacketTimeout.count())) > 0;) {
    std::string packet(2'048, '\0');
    packet.resize(static_cast<size_t>(
        std::max<ssize_t>(recv(tunnel.get(), packet.data(), packet.size(), 0), 0)));
    if (packet.size() >= kIpAt + 20 && packet.substr(kIpAt - 2, 2) == big_endian(0x0800, 2))
      return packet;
  }
  return {};
}

struct Field {
  const char* name;
  size_t at;
  std::string bytes;
};

Status expect_packet(Run& run, const Socket& tunnel, const std::vector<Field>& fields) {
  const std::string packet = next_packet(tunnel);
  SKEP_TRY(run.that(!packet.empty(),
                    fmt::format("a VXLAN packet at {}:{}", kOtherNode, kTunnelPort), "none"));
  const auto hex = [](const std::string& bytes) {
    return fmt::format("{:02x}", fmt::join(std::vector<uint8_t>(bytes.begin(), bytes.end()), ":"));
  };
  for (const Field& field : fields) {
    const std::string found = packet.substr(field.at, field.bytes.size());
    SKEP_TRY(run.that(found == field.bytes, fmt::format("the {} {}", field.name, hex(field.bytes)),
                      hex(found)));
  }
  return {};
}

Status set_up(Run& run, Driver& driver, const Testbed& bed) {
  constexpr int64_t kApplyMs = 30'000;  // it may load kernel modules on an emulated CPU
  SKEP_TRY(run.that(!bed.ingress_tunnel.is_null(),
                    "the capability needs_ingress_tunnel beside common_tunnel", "it is missing"));
  SKEP_TRY(run.ok(driver.call(lb("ingress_tunnel_set"),
                              {{"scope", bed.scope}, {"ingress_tunnel", bed.ingress_tunnel}})));
  SKEP_TRY(run.ok(driver.call(lb("endpoint_attach"), bed.endpoints.at(0))));
  json there = bed.service;
  there["service"] = "elsewhere";
  there["ports"] = {{{"protocol", "tcp"}, {"published", bed.port + 1}, {"target", Servers::kPort}}};
  there["backends"] = {{{"task", "far"}, {"address", kOtherBackend}, {"node_address", kOtherNode}}};
  const json state{{"scope", bed.scope},
                   {"base_generation", 0},
                   {"generation", 1},
                   {"upsert", {bed.service, there}}};
  return run.ok(driver.call(lb("apply"), state, {kApplyMs, {}}));
}

Status shares_cluster(Run& run) {
  SKEP_TRY_ASSIGN(Driver* const driver, run.started());
  const Outcome capabilities = driver->call(base("capabilities"), json::object());
  SKEP_TRY(run.ok(capabilities));
  if (!capabilities.reply.value("common_tunnel", false))
    return run.skip(
        "without the capability common_tunnel, it CAN'T SHARE A CLUSTER with lb-ebpf and lb-ipvs: "
        "see tunnel.md");
  SKEP_TRY(wiring_possible(run));
  SKEP_TRY_ASSIGN(const Testbed bed, published_port_testbed(run, capabilities.reply));
  SKEP_TRY(run_ip(bed.client.netns,
                  fmt::format("link set lo up\naddress add {}/32 dev lo", kOtherNode)));
  SKEP_TRY(run_ip(kNodeNetns, fmt::format("route replace default via {}", kNeighbourAddress)));
  SKEP_TRY_ASSIGN(const Servers servers, Servers::listen_at(bed.backends, Transport::tcp));
  SKEP_TRY_ASSIGN(const Socket tunnel,
                  Socket::bound({bed.client.netns, kOtherNode}, Transport::udp, kTunnelPort));
  SKEP_TRY(set_up(run, *driver, bed));

  run.when("a client calls a port whose backend is on another node");
  SKEP_TRY_ASSIGN(Socket client, Socket::bound(bed.client, Transport::tcp));
  SKEP_TRY(client.connect_to(bed.address, static_cast<uint16_t>(bed.port + 1)));
  SKEP_TRY(expect_packet(run, tunnel,
                         {{"tunnel id", kIdAt, big_endian(Servers::kPort, 3)},
                          {"destination MAC", kToMacAt, mac_of(kOtherBackend)},
                          {"version in the source MAC", kFromMacAt + 2, big_endian(1, 4)},
                          {"inner source", kFromIpAt, address_bytes(bed.client.address)}}));
  client = Socket();
  for (char rest[1]; recv(tunnel.get(), rest, 1, 0) >= 0;) continue;  // its repeated SYNs

  run.when("another node sends a request for a backend on this one");
  SKEP_TRY_ASSIGN(const Socket sender,
                  Socket::bound({bed.client.netns, kOtherNode}, Transport::udp));
  SKEP_TRY(sender.connect_to(kNodeAddress, kTunnelPort));
  const std::string syn = tunnelled_syn(bed.backends[0].address, bed.port);
  SKEP_TRY(run.that(send(sender.get(), syn.data(), syn.size(), 0) > 0, "the kit can send a packet",
                    "it can't"));
  SKEP_TRY(expect_packet(run, tunnel,
                         {{"tunnel id", kIdAt, big_endian(kReplyTunnelId, 3)},
                          {"destination MAC", kToMacAt, mac_of("0.0.0.0")},
                          {"inner source", kFromIpAt, address_bytes(kOtherNode)},
                          {"inner destination", kToIpAt, address_bytes(kOtherClient)}}));
  return run.ok(driver->call(lb("release"), {{"scope", bed.scope}}));
}

}  // namespace

Case lb_tunnel_case() {
  constexpr Rule kRule{"lb.h common_tunnel",
                       "it exchanges requests with other nodes as the shipped balancers do"};
  return {.name = "lb.port.tunnel",
          .about = std::string(kRule.sentence),
          .rule = kRule,
          .run = shares_cluster,
          .limit_s = 180};
}

}  // namespace skep::conformance
