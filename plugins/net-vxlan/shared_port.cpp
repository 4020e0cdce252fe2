// SharedPort's rules use bit offsets from the UDP header on (@th): 16 destination port, 96 tunnel
// id, 120 reserved byte.
// SPDX-License-Identifier: Apache-2.0
#include "shared_port.hpp"

namespace skep::net_vxlan {
namespace {

// Rewrites the destination port byte by byte, and sets the reserved byte to `mark`. `udp dport set`
// would correct the checksum, also one that is zero. nft lists a raw write of both bytes under that
// name, so it wouldn't survive saving and loading the rules.
std::string readdress(int64_t port, int mark) {
  return " @th,16,8 set " + std::to_string(port / 256) + " @th,24,8 set " +
         std::to_string(port % 256) + " @th,120,8 set " + std::to_string(mark) + "\n";
}

}  // namespace

void SharedPort::set_nodes(const std::map<std::string, sdk::ClusterNode>& nodes) {
  port_ = 0;
  addresses_.clear();
  for (const auto& [id, node] : nodes) {
    if (node.shared_port == 0) continue;
    port_ = node.shared_port;
    addresses_.insert(node.address);
    if (!node.inner_address.empty()) addresses_.insert(node.inner_address);
  }
}

std::string SharedPort::rules(const std::string& table) const {
  if (port_ == 0) return "";
  const std::string own = "udp dport " + std::to_string(port_ + 1);
  std::string commands = "table " + table + " {\nset sharing { type ipv4_addr; }\n";
  commands += "chain to_shared_port {\ntype filter hook output priority raw + 1\n";
  commands += own + " ip daddr @sharing" + readdress(port_, 1) + "}\n";
  // The priority 400 is after the filters, and before lb-ipvs reads the header.
  commands += "chain from_shared_port {\ntype filter hook input priority 400\n";
  commands +=
      "udp dport " + std::to_string(port_) + " @th,120,8 1" + readdress(port_ + 1, 0) + "}\n}\n";
  return commands + "flush set " + table + " sharing\n";
}

}  // namespace skep::net_vxlan
