// Each change is one transaction, so no packet sees a partial table.
// SPDX-License-Identifier: Apache-2.0
#include "tunnel_guard.hpp"

#include "door.hpp"

namespace skep::net_vxlan {
namespace {

// An empty chain. It tells the next process that the table is needed without a tunnel.
constexpr const char* kMemberMark = "chain member";

std::string not_from_bridge() {
  return "iifgroup & " + std::to_string(net::kGroupFamilyMask) +
         " != " + std::to_string(net::kGroupFamily);
}

}  // namespace

TunnelGuard::TunnelGuard(net::LinkGroup owner)
    : table_("inet skep_vxlan_" + std::to_string(owner.number)), door_(Door::name_of(owner)) {}

void TunnelGuard::protect(int64_t port) {
  ports_.insert(port);
  write();
}

void TunnelGuard::upgrade(int64_t port) {
  const std::string present = listing();
  if (!written_.empty() || present.empty() || present.find("from_shared_port") != std::string::npos)
    return;
  const std::string from_node = "ip saddr @nodes ip daddr @nodes " + not_from_bridge();
  nftables_.run("table " + table_ + " {\n" + SharedPort::receiving_chain(port - 1, from_node) +
                "}\n");
}

std::set<int64_t> TunnelGuard::cluster_ports() const {
  std::set<int64_t> ports;
  for (const auto& [id, node] : nodes_.entries()) {
    ports.insert(node.tunnel_ports.begin(), node.tunnel_ports.end());
    if (node.shared_port != 0) ports.insert(node.shared_port);
  }
  return ports;
}

void TunnelGuard::write() {
  // Flushing a table removes its rules and keeps its sets' elements.
  std::string commands = "add table " + table_ + "\nflush table " + table_ + "\n";
  // A table that was changed may have chains, policies and flags that survive a flush.
  if (nodes_.known() && !written_.empty() && listing() != written_)
    commands += "delete table " + table_ + "\n";
  commands += "table " + table_ + R"( {
    set nodes { type ipv4_addr; }
    set ports { type inet_service; }
    chain arrivals {
      iifname ")" +
              door_ + R"(" notrack accept
      ip hdrlength 5 ip saddr @nodes ip daddr @nodes )" +
              not_from_bridge() + R"( notrack accept
      ip daddr @nodes drop
      fib daddr type != unicast drop
    }
    chain fragments {
      type filter hook prerouting priority -450
      ip frag-off & 0x3fff == 0x2000 ip length < 64 udp dport @ports ip daddr @nodes drop
    }
    chain prerouting {
      type filter hook prerouting priority raw
      udp dport @ports goto arrivals
      udp sport @ports ip saddr @nodes ip daddr @nodes drop
    }
    chain departures {
      @ll,0,8 >= 0 notrack accept
      ip daddr @nodes meta skuid != 0 drop
      notrack
    }
    chain output {
      type filter hook output priority raw
      udp dport @ports goto departures
    }
    chain postrouting {
      type filter hook postrouting priority srcnat + 1
      udp sport @ports udp dport != @ports ip saddr @nodes ip daddr @nodes drop
    }
  }
  )";
  std::set<int64_t> ports = cluster_ports();
  if (!ports.empty()) commands += "table " + table_ + " { " + kMemberMark + " {\n}\n}\n";
  ports.insert(ports_.begin(), ports_.end());
  for (const int64_t port : ports)
    commands += "add element " + table_ + " ports { " + std::to_string(port) + " }\n";
  if (nodes_.known()) commands += node_commands();
  nftables_.run(commands + shared_port_.rules(table_));
  written_ = listing();
}

void TunnelGuard::compare(net::Drift& drift) {
  const std::string present = listing();
  if (present.empty() || (!written_.empty() && present != written_))
    drift.push_back("nftables table " + table_ + " is missing or was changed");
}

// Nodes change rarely, so the kernel's set is replaced as a whole.
int64_t TunnelGuard::apply(const sdk::Apply<sdk::NamedAddress>& nodes) {
  const auto none = [] { return std::set<std::string>(); };
  const auto later = [](const auto&) {};
  const int64_t generation = nodes_.apply(nodes, none, later, later);
  shared_port_.set_nodes(nodes_.entries());
  if (!ports_.empty() || !cluster_ports().empty() || exists()) write();
  return generation;
}

std::string TunnelGuard::node_commands() const {
  std::string elements;
  for (const std::string& address : nodes_.addresses()) elements += address + ",";
  const std::string flush = "flush set " + table_ + " nodes\n";
  return elements.empty() ? flush
                          : flush + "add element " + table_ + " nodes { " + elements + " }\n";
}

void TunnelGuard::remove_unless_member() {
  ports_.clear();
  if (nodes_.known() ? !cluster_ports().empty() : listing().find(kMemberMark) != std::string::npos)
    return;
  if (exists()) nftables_.run("delete table " + table_);
  written_.clear();
}

}  // namespace skep::net_vxlan
