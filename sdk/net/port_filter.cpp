// Builds the classic BPF programs that filter a task's frames. A program is a list of rules. The
// first rule whose tests all pass decides; if none does, the frame is dropped.
//
// A load beyond the frame's end would make the program return 0, which tc takes for "accept". So
// every program begins by dropping short frames. It also drops VLAN-tagged frames (the tag is in
// the metadata by then): a receiver would ignore a tag of 0, but a balancer would skip the frame.
//
// With checksum offload, a sender chooses the offset at which the device writes the checksum. So an
// attacker can change any two adjacent bytes after all filters have run, for example to forge a
// tunnel's UDP port or another task's address
// (docs/internals/networks.md#filters-against-spoofing).
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/port_filter.hpp"

#include <linux/if_ether.h>
#include <linux/pkt_cls.h>
#include <netinet/ip_icmp.h>

#include <algorithm>
#include <initializer_list>

#include "sdk/net/libnl.hpp"

namespace skep::net {
namespace {

// Offsets in bytes from the start of the frame.
constexpr uint32_t kDestinationMacAt = 0;
constexpr uint32_t kSourceMacAt = 6;
constexpr uint32_t kFrameTypeAt = 12;
constexpr uint32_t kArpSenderMacAt = 22;
constexpr uint32_t kArpSenderAt = 28;
constexpr uint32_t kIpVersionAt = 14;
constexpr uint32_t kIpLengthAt = 16;
constexpr uint32_t kIpFragmentAt = 20;
constexpr uint32_t kIpProtocolAt = 23;
constexpr uint32_t kIpSourceAt = 26;
constexpr uint32_t kIpDestinationAt = 30;
constexpr uint32_t kFrameBytesMin = 34;
// These offsets are right only for a packet without IP options.
constexpr uint32_t kIcmpTypeAt = 34;
constexpr uint32_t kDestinationPortAt = 36;
constexpr uint32_t kQuotedDestinationAt = 58;
constexpr uint32_t kVxlanFlagsAt = 42;
constexpr uint32_t kTunnelledTypeAt = 62;
constexpr auto kHasVlanTagAt = static_cast<uint32_t>(SKF_AD_OFF + SKF_AD_VLAN_TAG_PRESENT);
constexpr auto kClaimedTypeAt = static_cast<uint32_t>(SKF_AD_OFF + SKF_AD_PROTOCOL);

constexpr uint32_t kDnsPort = 53;
constexpr uint32_t kAllBits = 0xffffffff;
constexpr uint32_t kGroupBits = 0xe0000000;  // multicast, and 255.255.255.255
constexpr auto kPassFrame = static_cast<uint32_t>(TC_ACT_UNSPEC);
constexpr uint32_t kDropFrame = TC_ACT_SHOT;

// One condition of a filter rule: compares the frame's bytes at offset `at`, masked, with `value`.
struct FrameTest {
  uint32_t at = 0;
  uint32_t value = 0;
  uint32_t mask = kAllBits;
  uint16_t width = BPF_W;
  bool equal = true;

  FrameTest operator!() const { return {at, value, mask, width, !equal}; }
};

constexpr FrameTest kIsIp = {kFrameTypeAt, ETH_P_IP, kAllBits, BPF_H};
constexpr FrameTest kIsArp = {kFrameTypeAt, ETH_P_ARP, kAllBits, BPF_H};
constexpr FrameTest kIsForGroup = {kIpDestinationAt, kGroupBits, kGroupBits};
constexpr FrameTest kIsMulticast = {kIpDestinationAt, kGroupBits, 0xf0000000};
constexpr FrameTest kIsFirstFragment = {kIpFragmentAt, 0, IP_OFFMASK, BPF_H};  // or a whole packet

// Parses an IP or MAC address, and returns `count` bytes from index `first` as a big-endian number.
uint32_t number_in(const std::string& text, int family, unsigned first, unsigned count) {
  const Address address = parse(text, family);
  if (nl_addr_get_len(address.get()) < first + count)
    throw Failure(SKEP_E_INVALID, "\"" + text + "\" is too short for an address");
  const auto* const bytes = static_cast<const uint8_t*>(nl_addr_get_binary_addr(address.get()));
  uint32_t number = 0;
  for (unsigned i = first; i < first + count; ++i) number = number << 8 | bytes[i];
  return number;
}

// BPF loads at most four bytes, so a MAC takes two tests: its first two bytes and its last four.
FrameTest mac_begins(uint32_t at, const std::string& mac) {
  return {at, number_in(mac, AF_LLC, 0, 2), kAllBits, BPF_H};
}

FrameTest mac_ends(uint32_t at, const std::string& mac) {
  return {at + 2, number_in(mac, AF_LLC, 2, 4)};
}

FrameTest is_address(uint32_t at, const std::string& address) {
  return {at, number_in(address, AF_INET, 0, 4)};
}

FrameTest in_subnet_of(uint32_t at, const std::string& address) {
  const unsigned prefix = nl_addr_get_prefixlen(parse(address, AF_INET).get());
  const auto mask = static_cast<uint32_t>(~uint64_t{0} << (32 - prefix));
  return {at, number_in(address, AF_INET, 0, 4) & mask, mask};
}

class FilterRules {
 public:
  FilterRules() {
    require_bytes(kFrameBytesMin);
    add(kDropFrame, {!FrameTest{kHasVlanTagAt, 0}});
  }

  // Adds a rule that returns `verdict` if all `tests` pass. A test beyond the frame's end fails.
  void add(uint32_t verdict, std::initializer_list<FrameTest> tests) {
    size_t end = program_.size() + 1;
    uint32_t bytes = 0;
    for (const FrameTest& test : tests) {
      end += test.mask == kAllBits ? 2 : 3;
      const uint32_t width = test.width == BPF_W ? 4 : test.width == BPF_H ? 2 : 1;
      if (test.at < static_cast<uint32_t>(SKF_AD_OFF)) bytes = std::max(bytes, test.at + width);
    }
    if (bytes > kFrameBytesMin) {
      end += 2;
      emit(BPF_LD | BPF_W | BPF_LEN, 0);
      sock_filter& jump = emit(BPF_JMP | BPF_JGE | BPF_K, bytes);
      jump.jf = static_cast<uint8_t>(end - program_.size());
    }
    for (const FrameTest& test : tests) {
      sock_filter& jump = program_[jump_if(test)];
      (test.equal ? jump.jf : jump.jt) = static_cast<uint8_t>(end - program_.size());
    }
    emit(BPF_RET | BPF_K, verdict);
  }

  void require_mac(uint32_t at, const std::string& mac) {
    add(kDropFrame, {!mac_begins(at, mac)});
    add(kDropFrame, {!mac_ends(at, mac)});
  }

  // Drops IPv4 packets whose header is malformed or has a wrong checksum. A container can abuse
  // checksum offload to alter a header after it has passed this filter. If the checksum had to be
  // right before that change, it is wrong afterwards, and the receiver drops the packet. Classic
  // BPF has no loops, so the summing (in register X) is unrolled.
  void require_ip_checksum() {
    std::vector<size_t> to_sum;  // the jumps that are taken at the header's end
    const size_t other_type = jump_if(kIsIp);
    emit(BPF_LDX | BPF_IMM, 0);
    for (uint32_t words = 1, at = kIpVersionAt; words <= 15; ++words) {
      if (words > 5) require_bytes(at + 4);
      for (int half = 0; half < 2; ++half, at += 2) {
        emit(BPF_LD | BPF_H | BPF_ABS, at);
        emit(BPF_ALU | BPF_ADD | BPF_X, 0);
        emit(BPF_MISC | BPF_TAX, 0);
      }
      if (words >= 5) to_sum.push_back(jump_if({kIpVersionAt, 0x40 + words, kAllBits, BPF_B}));
    }
    emit(BPF_RET | BPF_K, kDropFrame);
    for (const size_t jump : to_sum) program_[jump].jt = distance_from(jump);
    emit(BPF_MISC | BPF_TXA, 0);
    emit(BPF_ALU | BPF_MOD | BPF_K, 0xffff);
    emit(BPF_JMP | BPF_JEQ | BPF_K, 0).jt = 1;
    emit(BPF_RET | BPF_K, kDropFrame);
    program_[other_type].jf = distance_from(other_type);
  }

  FrameFilter finish() {
    add(kDropFrame, {});
    return std::move(program_);
  }

 private:
  sock_filter& emit(int code, uint32_t operand) {
    program_.push_back({static_cast<uint16_t>(code), 0, 0, operand});
    return program_.back();
  }

  // Emits a conditional jump for `test`, and returns its index. The caller sets its targets.
  size_t jump_if(const FrameTest& test) {
    emit(BPF_LD | test.width | BPF_ABS, test.at);
    if (test.mask != kAllBits) emit(BPF_ALU | BPF_AND | BPF_K, test.mask);
    emit(BPF_JMP | BPF_JEQ | BPF_K, test.value);
    return program_.size() - 1;
  }

  // The distance from `jump` to the next instruction that is emitted.
  uint8_t distance_from(size_t jump) const {
    return static_cast<uint8_t>(program_.size() - jump - 1);
  }

  void require_bytes(uint32_t count) {
    emit(BPF_LD | BPF_W | BPF_LEN, 0);
    emit(BPF_JMP | BPF_JGE | BPF_K, count).jt = 1;
    emit(BPF_RET | BPF_K, kDropFrame);
  }

  FrameFilter program_;
};

// Adds rules that drop VXLAN packets and forged ICMP errors. Those rules read headers at fixed
// offsets, so a sender could evade them by shifting or splitting the headers. To prevent that, the
// first two rules drop non-multicast packets with IP options, and non-final fragments below 64
// bytes.
void restrict_forwarded(FilterRules& filter, const std::string& address) {
  using Numbers = std::initializer_list<uint32_t>;
  filter.add(kDropFrame, {!FrameTest{kIpVersionAt, 0x45, kAllBits, BPF_B}, kIsIp, !kIsMulticast});
  filter.add(kDropFrame, {FrameTest{kIpFragmentAt, IP_MF, IP_MF, BPF_H},
                          FrameTest{kIpLengthAt, 0, 0xffc0, BPF_H}, kIsIp});
  const FrameTest is_icmp = {kIpProtocolAt, IPPROTO_ICMP, kAllBits, BPF_B};
  const FrameTest is_vxlan = {kVxlanFlagsAt,
                              0x08000000};  // whatever the protocol and port seem to be
  filter.add(kPassFrame, {kIsIp, is_address(kIpSourceAt, address), !is_icmp, !is_vxlan});
  for (const uint32_t type : Numbers{ETH_P_IP, ETH_P_ARP, ETH_P_8021Q, ETH_P_8021AD})
    filter.add(kDropFrame, {is_vxlan, FrameTest{kTunnelledTypeAt, type, kAllBits, BPF_H}});
  // Drop ICMP errors that quote another endpoint's packet: conntrack and the balancers would treat
  // them as part of the quoted flow.
  for (const uint32_t type : Numbers{ICMP_DEST_UNREACH, ICMP_SOURCE_QUENCH, ICMP_REDIRECT,
                                     ICMP_TIME_EXCEEDED, ICMP_PARAMETERPROB}) {
    filter.add(kDropFrame,
               {kIsIp, is_icmp, kIsFirstFragment, FrameTest{kIcmpTypeAt, type, kAllBits, BPF_B},
                !is_address(kQuotedDestinationAt, address)});
  }
}

}  // namespace

FrameFilter filter_from_task(const PortRules& rules) {
  FilterRules filter;
  filter.require_mac(kSourceMacAt, rules.mac);
  filter.require_ip_checksum();
  if (rules.apart) filter.require_mac(kDestinationMacAt, rules.gateway_mac);
  if (rules.peers_only) {  // the node also takes frames for the MAC of any port
    filter.add(kDropFrame, {kIsIp, !mac_begins(kDestinationMacAt, rules.gateway_mac)});
    filter.add(kDropFrame, {kIsIp, mac_ends(kDestinationMacAt, rules.gateway_mac)});
  }
  if (!rules.gateway.empty()) {
    filter.add(kDropFrame, {in_subnet_of(kIpDestinationAt, rules.address),
                            !is_address(kIpDestinationAt, rules.gateway), kIsIp,
                            mac_ends(kDestinationMacAt, rules.gateway_mac)});
    // Drop frames for 01:80:c2:00:00:0x, which reach the node without passing the bridge's filter.
    filter.add(kDropFrame, {FrameTest{kDestinationMacAt, 0x0180c200}});
  }
  for (const std::string& address : rules.dns_only) {
    const FrameTest is_for_it = is_address(kIpDestinationAt, address);
    filter.add(kDropFrame, {is_for_it, kIsIp, !kIsFirstFragment});
    filter.add(kDropFrame,
               {is_for_it, kIsIp, !FrameTest{kDestinationPortAt, kDnsPort, kAllBits, BPF_H}});
  }
  if (rules.forwarded) restrict_forwarded(filter, rules.address);
  if (rules.router) {
    filter.add(kPassFrame, {kIsIp});
  } else {
    filter.add(kPassFrame, {kIsIp, is_address(kIpSourceAt, rules.address)});
    filter.add(kDropFrame, {!is_address(kArpSenderAt, rules.address)});
  }
  filter.add(kPassFrame, {kIsArp, mac_begins(kArpSenderMacAt, rules.mac),
                          mac_ends(kArpSenderMacAt, rules.mac)});
  return filter.finish();
}

FrameFilter filter_in_task(const PortRules& rules) {
  FilterRules filter;
  if (rules.router) filter.add(kPassFrame, {kIsIp});
  filter.add(kPassFrame, {kIsIp, is_address(kIpSourceAt, rules.address)});
  // Pass an ARP frame only if the kernel's metadata (skb->protocol) says ARP too. Balancers trust
  // skb->protocol, but a container with a packet socket can set it to any protocol, whatever the
  // frame's header says.
  filter.add(kPassFrame, {kIsArp, FrameTest{kClaimedTypeAt, ETH_P_ARP}});
  return filter.finish();
}

// Builds the filter for frames sent to a task. If rules.apart is set, it drops packets from the
// network's other tasks. It recognizes them by source IP address, which works even if the gateway
// has routed them. Tasks can't forge that address, because the sender's bridge port checks it.
FrameFilter filter_to_task(const PortRules& rules) {
  FilterRules filter;
  if (rules.apart) {
    filter.add(kDropFrame, {in_subnet_of(kIpSourceAt, rules.address),
                            !is_address(kIpSourceAt, rules.gateway), kIsIp});
    filter.add(kDropFrame, {kIsArp, !is_address(kArpSenderAt, rules.gateway)});
  }
  if (rules.router) {
    filter.add(kPassFrame, {kIsIp});
  } else {
    const FrameTest subnet = in_subnet_of(kIpDestinationAt, rules.address);
    filter.add(kPassFrame, {kIsIp, is_address(kIpDestinationAt, rules.address)});
    filter.add(kPassFrame, {kIsIp, kIsForGroup});
    filter.add(kPassFrame, {kIsIp, FrameTest{kIpDestinationAt, subnet.value | ~subnet.mask}});
  }
  filter.add(kPassFrame, {kIsArp});
  return filter.finish();
}

FrameFilter filter_from_subnet(const std::string& address) {
  FilterRules filter;
  filter.add(kPassFrame,
             {kIsIp, in_subnet_of(kIpSourceAt, address), !is_address(kIpSourceAt, address)});
  filter.add(kPassFrame, {kIsArp});
  return filter.finish();
}

}  // namespace skep::net
