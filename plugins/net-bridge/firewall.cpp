// Builds the rules of net-bridge's nftables table, in libnftables' text format.
// SPDX-License-Identifier: Apache-2.0
#include "firewall.hpp"

#include <utility>

#include "sdk/net/netlink.hpp"
#include "skep/lb.h"
#include "source_ports.hpp"

namespace skep::net_bridge {
namespace {

std::string from_drivers() {
  return "iifgroup & " + std::to_string(net::kGroupFamilyMask) +
         " == " + std::to_string(net::kGroupFamily);
}

std::string masquerade_chains(const std::vector<Firewall::Rule>& rules) {
  std::string subnets;
  std::string chain = "chain postrouting {\n type nat hook postrouting priority 100\n";
  for (const Firewall::Rule& rule : rules) {
    chain +=
        "ip saddr " + rule.subnet + " oifname != \"" + rule.bridge + "\" goto to_node_address\n";
    subnets += rule.subnet + ",";
  }
  return source_port_rules("{" + subnets + "}") + chain + "}\n";
}

// Keeps forged packets out of conntrack. With bridge-nf-call-iptables, conntrack sees what a router
// container sends to its peers. A flow with a forged address would open the node's rules for its
// replies, and masquerading would lead them to that address, even to a tunnel's port. So the first
// rule leaves such packets untracked, and the second keeps the other direction from counting as
// invalid. The chain runs after net-vxlan's tunnel guard, so tunnel packets are already untracked
// and cost no lookup. It drops forged packets before conntrack, which would keep the flow of a
// broadcast frame without running any later hook.
std::string routers_chain() {
  const std::string from = std::string("iifname \"") + kInternalBridgePrefix + "*\" ";
  return "chain routers {\n type filter hook prerouting priority raw + 10\n" + from +
         "fib saddr . iif oif missing notrack\n" + from +
         "fib daddr type unicast fib daddr . iif oif missing notrack\n"
         "ip saddr $subnets fib daddr type != local jump forgers\n"
         "meta l4proto udp ct state != untracked goto note_servers\n}\n";
}

// Rules that let confined endpoints only reply. The source MAC is at bit 48 of the frame.
std::string confined_senders(const std::vector<Firewall::Rule>& rules) {
  std::string lines;
  for (const Firewall::Rule& rule : rules) {
    lines += "iifname \"" + rule.bridge + "\" @ll,48,16 " + std::to_string(kConfinedMacBits) +
             " jump replies_only\n";
  }
  return lines;
}

// Drops packets that have a container's source address but don't come from its bridge. An attacker
// who begins a flow that way could send "replies" to any port of the container. There are two
// exceptions: the balancers' links carry clients from any range, and a router container may use any
// source on its own bridge.
std::string forgers_chain(const std::vector<Firewall::Rule>& rules) {
  std::string chain = "chain forgers {\n iif lo return\n" + from_drivers() +
                      " meta iifkind != \"bridge\" return\n" + from_drivers() +
                      " fib daddr . iif oif exists return\n";
  for (const Firewall::Rule& rule : rules)
    chain += "ip saddr " + rule.subnet + " iifname != \"" + rule.bridge + "\" drop\n";
  return chain + "}\n";
}

// Filters packets for the node itself. That can't be done in prerouting: with
// bridge-nf-call-iptables, that hook also sees the replies of lb-ebpf, whose requests connection
// tracking never saw.
std::string input_chains(const std::vector<Firewall::Rule>& rules) {
  return "chain replies_only {\n ct direction reply return\n drop\n}\n"
         "chain input {\n type filter hook input priority 0\n ip saddr $subnets jump forgers\n" +
         confined_senders(rules) +
         // The socket that reserves a published port would swallow what the balancer didn't take.
         "meta l4proto udp ct state new socket mark " + std::to_string(SKEP_LB_RESERVED_MARK) +
         " reject\n}\n";
}

// `policy` decides on traffic that has nothing to do with containers.
std::string forward_chain(const std::vector<Firewall::Rule>& rules, const std::string& policy) {
  std::string chain = "chain forward {\n type filter hook forward priority 0; policy " + policy;
  chain += ";\n" + confined_senders(rules);
  // With bridge-nf-call-iptables, this hook also sees frames that stay on one bridge. Routing
  // between two internal bridges is off in their own settings.
  const std::string internal = std::string("\"") + kInternalBridgePrefix + "*\"";
  chain += "iifname " + internal + " oifname != " + internal + " drop\n";
  chain += "oifname " + internal + " iifname != " + internal + " drop\n";
  chain += "ct status & (snat | dnat) == snat jump check_masquerade\n";
  // Nearly all packets end at this rule, and masquerading needs conntrack for them anyway.
  chain += "ct state established,related accept\n";
  chain += "jump forgers\n";
  // A port that lb-ipvs or the administrator has published.
  chain += "ct status dnat accept\n";
  // Containers on another bridge count as external too.
  for (const Firewall::Rule& rule : rules) {
    chain += "oifname \"" + rule.bridge + "\" iifname != \"" + rule.bridge +
             "\" meta iifkind \"bridge\" drop\n";
  }
  // The links of skep's drivers: bridges, the tunnel of published ports, the veth of lb-ipvs.
  chain += from_drivers() + " accept\n";
  // lb-ebpf bypasses this hook, except for oversized replies, which it passes through loopback.
  chain += "iif lo accept\n";
  for (const Firewall::Rule& rule : rules) {
    // A bridge that the administrator created isn't in the drivers' group.
    chain += "iifname \"" + rule.bridge + "\" accept\n";
    chain += "oifname \"" + rule.bridge + "\" drop\n";
  }
  // A dockerd that starts later finds forwarding on, and relies on it.
  for (const char* const name : {"docker*", "br-*"})
    chain += std::string("iifname \"") + name + "\" meta iifkind \"bridge\" accept\n";
  return chain + "}\n";
}

}  // namespace

Firewall::Firewall(std::string table, Forwarding forwarding)
    : table_("table ip " + std::move(table)), forwarding_(std::move(forwarding)) {}

void Firewall::apply(const std::vector<Rule>& rules) {
  // The policy "drop" in an earlier process's table shows that the driver turned forwarding on,
  // even if the marker file in the run folder is gone.
  if (applied_.empty() && dump().find("policy drop") != std::string::npos) forwarding_.adopt();
  // Adding before deleting makes the deletion succeed whether or not the table was there.
  const std::string removal = "add " + table_ + "\ndelete " + table_ + "\n";
  if (rules.empty()) {
    forwarding_.release();
    nftables_.run(removal);
  } else {
    const std::string forward = forward_chain(rules, forwarding_.claim() ? "drop" : "accept");
    nftables_.run(removal + table_ + " {\n" + masquerade_chains(rules) + forgers_chain(rules) +
                  routers_chain() + input_chains(rules) + forward + "}\n");
    forwarding_.enable();
  }
  applied_ = dump();
}

std::string Firewall::dump() {
  std::string text = nftables_.list(table_);
  for (size_t at = 0; (at = text.find("\t\telements = {", at)) != std::string::npos;)
    text.erase(at, text.find("}\n", at) + 2 - at);
  return text;
}

void Firewall::settle_disputes() {
  const std::string set = "set" + table_.substr(table_.find(' ')) + " " + kDisputesSet;
  if (nftables_.list(set).find("elements") != std::string::npos) end_disputed_flows();
}

}  // namespace skep::net_bridge
