// The vault answers ARP for all other nodes, and forwards.
// SPDX-License-Identifier: Apache-2.0
#include "door.hpp"

#include "sdk/net/namespace_file.hpp"
#include "sdk/net/nftables.hpp"
#include "sdk/net/sysctl.hpp"

namespace skep::net_vxlan {
namespace {

constexpr const char* kFarEnd = "node";
constexpr const char* kFarMac = "02:42:f1:01:00:00";

net::Sysctls door_sysctls() {
  return {
      {"ipv4/ip_forward", 1}, {"ipv4/conf/node/proxy_arp", 1}, {"ipv4/neigh/node/proxy_delay", 0}};
}

net::LinkSpec far_spec(const NetworkSettings& ingress, uint32_t mtu) {
  const std::string& inner = ingress.encryption->address;
  return {.name = kFarEnd, .mtu = mtu, .address = vault_address(inner), .more_subnets = {inner}};
}

// Later fragments have no port.
constexpr const char* kVaultChains = R"(
    chain input {
      type filter hook input priority filter
      iifname "node" drop
    }
    chain forward {
      type filter hook forward priority filter; policy drop
      ip saddr != $inner drop
      ip daddr != $inner drop
      ip frag-off & 0x1fff != 0 accept
      udp dport $ports accept
    }
)";

// lb-ipvs comes before `output` and after `input`, and the change of port (shared_port.hpp) on their
// other side. tunnel_guard.hpp explains the test for local users.
constexpr const char* kNodeChains = R"(
    chain input {
      type filter hook input priority 450
      udp dport $port iifname != $door drop
    }
    chain forward {
      type filter hook forward priority raw
      oifname $door drop
    }
    chain output {
      type filter hook output priority -400
      udp dport $port ip daddr != $inner drop
      @ll,0,8 >= 0 accept
      udp dport $ports ip daddr $inner meta skuid != 0 drop
    }
    chain postrouting {
      type filter hook postrouting priority raw
      oifname $door udp dport != $ports drop
      oifname != $door udp dport $ports ip daddr $inner drop
    }
)";

}  // namespace

std::string Door::name_of(net::LinkGroup owner) {
  return sdk::interface_name("skw", std::to_string(owner.number));
}

// The link has a group of its own, because those of the driver's group are networks.
Door::Door(net::LinkGroup owner, std::string vault)
    : name_(name_of(owner)),
      table_("table inet skep_door_" + std::to_string(owner.number)),
      vault_(std::move(vault)),
      node_(net::link_group(name_)) {}

std::string Door::write_rules(const char* chains, int64_t port) const {
  const std::string own = std::to_string(port);
  std::string commands = "define inner = 241.0.0.0/16\ndefine door = \"" + name_ + "\"\n";
  commands += "define port = " + own + "\n";
  commands += "define ports = { " + std::to_string(port - 1) + ", " + own + " }\n";
  commands += "add " + table_ + "\ndelete " + table_ + "\n" + table_ + " {" + chains + "}\n";
  net::Nftables nftables;
  nftables.run(commands);
  return nftables.list(table_);
}

// The prefix covers the vault's address, or a strict rp_filter would drop its ARP requests.
net::LinkSpec Door::near_spec(const NetworkSettings& ingress, uint32_t mtu) const {
  return {.name = name_, .mtu = mtu, .address = ingress.encryption->address + "/15"};
}

void Door::build(const NetworkSettings& ingress, uint32_t mtu) {
  const int64_t port = ingress.tunnel.port;
  written_in_node_ = write_rules(kNodeChains, port);
  const net::NamespaceFile vault(vault_);
  net::in_namespace(vault.descriptor(),
                    [&] { written_in_vault_ = write_rules(kVaultChains, port); });
  net::Netlink inside(vault.descriptor());
  if (!inside.link(kFarEnd)) {
    node_.remove_link(name_);  // left over from another namespace
    node_.make_veth({name_, 0, kFarEnd, kFarMac, vault.descriptor(), mtu});
  }
  net::in_namespace(vault.descriptor(), [] { net::write_sysctls(door_sysctls()); });
  net::correct_link(inside, far_spec(ingress, mtu));
  net::correct_link(node_, near_spec(ingress, mtu));
}

void Door::compare(const NetworkSettings& ingress, uint32_t mtu, net::Drift& drift) {
  const auto compare_rules = [&](const std::string& written, const std::string& where) {
    if (!written.empty() && net::Nftables().list(table_) != written)
      drift.push_back("nftables " + table_ + where + " is missing or was changed");
  };
  compare_rules(written_in_node_, "");
  if (!net::LinkSnapshot(node_).compare(near_spec(ingress, mtu), "link " + name_, drift)) return;
  const net::NamespaceFile vault(vault_);
  net::Netlink inside(vault.descriptor());
  net::LinkSnapshot(inside).compare(far_spec(ingress, mtu), "the far end of " + name_, drift);
  net::in_namespace(vault.descriptor(), [&] {
    compare_rules(written_in_vault_, " in " + vault_);
    for (const std::string& text : net::sysctl_drift(door_sysctls()))
      drift.push_back(text + " in " + vault_);
  });
}

void Door::remove() {
  node_.remove_link(name_);
  net::Nftables nftables;
  if (!nftables.list(table_).empty()) nftables.run("delete " + table_);
}

}  // namespace skep::net_vxlan
