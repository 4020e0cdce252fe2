// nftables can't remove a flow. So the rules mark it, and one netlink request removes all with that
// mark.
// SPDX-License-Identifier: Apache-2.0
#include "source_ports.hpp"

#include <arpa/inet.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "sdk/net/libnl.hpp"
#include "skep/lb.h"

namespace skep::net_bridge {
namespace {

// lb-ipvs uses node addresses as marks. This value is not a valid address in either byte order.
constexpr uint32_t kDisputedMark = 0xff736bff;

constexpr const char* kSourcePortChains = R"(
  set in_use { type inet_proto . inet_service; flags dynamic; timeout 10m; size 131072; }
  set claimed { type inet_proto . inet_service; flags dynamic; timeout 10m; size 131072; }
  set disputes { type inet_proto; flags dynamic; timeout 10s; size 256; }

  chain claim {
    update @in_use { meta l4proto . th dport } add @claimed { meta l4proto . th dport }
  }
  # After conntrack, the lookup for a reply would use the container's address.
  chain note_servers {
    udp dport >= 32768 iif != lo meta l4proto . th dport != @claimed socket mark $reserved_mark goto claim
  }
  # Only a destination can be looked up, so the source port stands in for it. This finds the servers
  # that listen on all addresses. A write to `udp dport` would spoil a checksum of 0.
  chain look_up_source {
    th dport set th sport
    socket wildcard 1 update @in_use { meta l4proto . th dport }
    meta l4proto { tcp, udp } th dport set ct original proto-dst
  }
  chain new_flows {
    type nat hook prerouting priority dstnat - 50
    tcp sport >= 32768 tcp flags & (syn | ack) == syn ip saddr $subnets goto look_up_source
    udp sport >= 32768 ip saddr $subnets goto look_up_source
  }
  # A number in the range stays, and a new one is the same for all destinations, as STUN needs. Each
  # rule has a range, because two flows that clash draw any number in it. 916 to 952 are unassigned.
  chain to_node_address {
    meta l4proto != { tcp, udp } masquerade
    tcp flags & (syn | ack) != syn drop
    tcp sport < 1024 masquerade to :916-952
    meta l4proto { tcp, udp } meta l4proto . th sport != @in_use masquerade to :32768-65535
    meta l4proto { tcp, udp } th sport < 61000 masquerade to :61000-65535
    meta l4proto { tcp, udp } masquerade to :32768-60999
  }
  # A forged SYN must not end a connection. Flows in other zones are those of lb-ipvs.
  chain dispute {
    ct original zone != 0 return
    ct original ip saddr != $subnets return
    meta l4proto tcp ct status assured drop
    meta l4proto tcp update @in_use { meta l4proto . ct reply proto-dst }
    ct mark set $disputed_mark update @disputes { meta l4proto }
    drop
  }
  chain check_masquerade {
    ct mark $disputed_mark goto dispute
    tcp flags & (syn | ack) == syn ct direction reply goto dispute
    meta l4proto udp meta l4proto . ct reply proto-dst @claimed goto dispute
  }
)";

}  // namespace

std::string source_port_rules(const std::string& subnets) {
  return "define subnets = " + subnets +
         "\ndefine reserved_mark = " + std::to_string(SKEP_LB_RESERVED_MARK) +
         "\ndefine disputed_mark = " + std::to_string(kDisputedMark) + kSourcePortChains;
}

void end_disputed_flows() {
  const auto must = [](int result) { net::require(result, "removing disputed flows"); };
  const std::unique_ptr<nl_sock, net::Freer<nl_socket_free>> socket(
      net::checked(nl_socket_alloc()));
  must(nl_connect(socket.get(), NETLINK_NETFILTER));
  std::unique_ptr<nl_msg, net::Freer<nlmsg_free>> message(
      net::checked(nlmsg_alloc_simple(NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_DELETE, 0)));
  nfgenmsg head = {.nfgen_family = AF_INET, .version = NFNETLINK_V0, .res_id = 0};
  must(nlmsg_append(message.get(), &head, sizeof head, NLMSG_ALIGNTO));
  must(nla_put_u32(message.get(), CTA_MARK, htonl(kDisputedMark)));
  must(nla_put_u32(message.get(), CTA_MARK_MASK, ~uint32_t{0}));
  must(nl_send_sync(socket.get(), message.release()));
}

}  // namespace skep::net_bridge
