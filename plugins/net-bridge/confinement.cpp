// An ARP request is a broadcast. It is readdressed to the node, so that no other container gets it.
// SPDX-License-Identifier: Apache-2.0
#include "confinement.hpp"

namespace skep::net_bridge {
namespace {

std::string table_of_port(const std::string& port) {
  return "table netdev skep_" + port;
}

// Adding before deleting makes the deletion succeed whether or not the table was there.
std::string removal_of(const std::string& table) {
  return "add " + table + "\ndelete " + table + "\n";
}

}  // namespace

void Confinement::apply(const net::VethPair& pair, const std::string& bridge_mac) {
  const std::string table = table_of_port(pair.port.name);
  const std::string& mac = pair.interface.mac;
  const std::string address = pair.interface.address.substr(0, pair.interface.address.find('/'));
  std::string chain = "chain from_task {\n";
  chain += "type filter hook ingress device \"" + pair.port.name + "\" priority 0; policy drop;\n";
  chain += "ether saddr != " + mac + " drop\n";
  chain += "ether type ip ip saddr " + address + " ether daddr " + bridge_mac + " accept\n";
  chain += "ether type arp arp saddr ether " + mac + " arp saddr ip " + address +
           " ether daddr set " + bridge_mac + " accept\n}\n";
  const std::scoped_lock lock(mutex_);
  nftables_.run(removal_of(table) + table + " {\n" + chain + "}\n");
  applied_[pair.port.name] = nftables_.list(table);
}

void Confinement::remove(const std::string& port) {
  const std::string table = table_of_port(port);
  const std::scoped_lock lock(mutex_);
  applied_.erase(port);
  if (!nftables_.list(table).empty()) nftables_.run(removal_of(table));
}

void Confinement::compare(const net::VethPair& pair, net::Drift& drift) {
  const std::string table = table_of_port(pair.port.name);
  const std::scoped_lock lock(mutex_);
  const auto applied = applied_.find(pair.port.name);
  if (applied != applied_.end() && nftables_.list(table) != applied->second)
    drift.push_back("nftables " + table + " is missing or was changed");
}

}  // namespace skep::net_bridge
