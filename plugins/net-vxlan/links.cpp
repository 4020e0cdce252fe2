// Netlink requests for VXLAN devices and their peers (endpoints on other nodes). A peer needs three
// kernel entries: a neighbour entry (address to MAC), the bridge's forwarding entry (MAC to port),
// and the VXLAN's forwarding entry (MAC to node).
// SPDX-License-Identifier: Apache-2.0
#include "links.hpp"

#include <netlink/route/link/vxlan.h>
#include <netlink/route/neighbour.h>

#include "sdk/net/cidr.hpp"
#include "sdk/net/libnl.hpp"
#include "sdk/net/static_entries.hpp"

namespace skep::net_vxlan {
namespace {

using net::add_entry;
using net::remove_entry;
using net::require;

template <class Visit>
void each_address(net::Netlink& netlink, Visit visit) {
  netlink.request([&](nl_sock* socket) {
    nl_cache* list = nullptr;
    require(rtnl_addr_alloc_cache(socket, &list), "the list of addresses");
    net::consume<rtnl_addr>(list, [&](rtnl_addr* address) {
      if (rtnl_addr_get_family(address) != AF_INET) return;
      const std::string text = net::text_of(rtnl_addr_get_local(address));
      visit(rtnl_addr_get_ifindex(address), os::without_prefix(text),
            rtnl_addr_get_prefixlen(address));
    });
  });
}

bool has_tunnel(nl_sock* socket, const std::string& name, const sdk::Tunnel& tunnel) {
  rtnl_link* found = nullptr;
  const int error = rtnl_link_get_kernel(socket, 0, name.c_str(), &found);
  if (net::absent(error)) return false;
  require(error, "the link ", name);
  const net::Link link(found);
  nl_addr* local = nullptr;
  if (!rtnl_link_is_vxlan(found) || rtnl_link_vxlan_get_local(found, &local) < 0) return false;
  const net::Address owner(local);
  uint32_t id = 0;
  uint32_t port = 0;
  return rtnl_link_vxlan_get_id(found, &id) == 0 && rtnl_link_vxlan_get_port(found, &port) == 0 &&
         sdk::Tunnel{id, port, net::text_of(local)} == tunnel &&
         rtnl_link_vxlan_get_learning(found) == 0;
}

void add_vxlan(nl_sock* socket, const VxlanRequest& request) {
  const sdk::Tunnel& tunnel = request.tunnel;
  const std::string what = "the VXLAN with id " + std::to_string(tunnel.id);
  const net::Link link(net::checked(rtnl_link_vxlan_alloc()));
  rtnl_link_set_name(link.get(), request.name.c_str());
  rtnl_link_set_mtu(link.get(), request.mtu);
  rtnl_link_set_group(link.get(), request.group.number);
  if (request.netns >= 0) rtnl_link_set_ns_fd(link.get(), request.netns);
  require(rtnl_link_vxlan_set_port(link.get(), static_cast<uint32_t>(tunnel.port)), what);
  require(rtnl_link_vxlan_set_local(link.get(), net::parse(tunnel.local, AF_INET).get()), what);
  require(rtnl_link_vxlan_disable_learning(link.get()), what);
  require(rtnl_link_vxlan_set_id(link.get(), static_cast<uint32_t>(tunnel.id)), what);
  if (request.external) {
    require(rtnl_link_vxlan_set_collect_metadata(link.get(), 1), what);
  } else {
    require(rtnl_link_vxlan_enable_proxy(link.get()), what);
  }
  require(rtnl_link_add(socket, link.get(), NLM_F_CREATE | NLM_F_EXCL), what);
}

// The buffer size for netlink dumps: the most that the kernel returns per read. Fewer reads are
// faster, because for each one the kernel walks the dumped table again from its start.
constexpr size_t kDumpBufferBytes = 32 << 10;

// Visits each neighbour entry. Filling libnl's cache would be quadratic: 8 s for 60 000 peers.
template <class Visit>
void each_neighbour(nl_sock* socket, unsigned char family, Visit visit) {
  struct Reading {
    Visit& visit;
    std::exception_ptr failure;  // must not pass through libnl
  } reading{visit, nullptr};
  const auto read = [](nl_msg* message, void* argument) -> int {
    Reading& own = *static_cast<Reading*>(argument);
    try {
      rtnl_neigh* entry = nullptr;
      require(rtnl_neigh_parse(nlmsg_hdr(message), &entry), "the list of peers");
      const std::unique_ptr<rtnl_neigh, net::Freer<rtnl_neigh_put>> owner(entry);
      own.visit(entry);
    } catch (const std::exception&) {
      own.failure = std::current_exception();
    }
    return NL_OK;
  };
  const std::unique_ptr<nl_cb, net::Freer<nl_cb_put>> reader(
      net::checked(nl_cb_alloc(NL_CB_DEFAULT)));
  nl_cb_set(reader.get(), NL_CB_VALID, NL_CB_CUSTOM, read, &reading);
  nl_socket_set_msg_buf_size(socket, kDumpBufferBytes);
  nl_socket_enable_msg_peek(socket);
  ndmsg head{.ndm_family = family};
  require(nl_send_simple(socket, RTM_GETNEIGH, NLM_F_DUMP, &head, sizeof head),
          "the list of peers");
  require(nl_recvmsgs(socket, reader.get()), "the list of peers");
  if (reading.failure) std::rethrow_exception(reading.failure);
}

}  // namespace

bool keep_only_tunnel(net::Netlink& home, const std::string& name, const sdk::Tunnel& tunnel) {
  if (home.request([&](nl_sock* socket) { return has_tunnel(socket, name, tunnel); })) return true;
  home.remove_link(name);
  return false;
}

int ensure_vxlan(net::Netlink& node, net::Netlink& home, const VxlanRequest& request) {
  if (!keep_only_tunnel(home, request.name, request.tunnel))
    node.request([&](nl_sock* socket) { add_vxlan(socket, request); });
  try {
    return net::correct_link(
        home, {.name = request.name, .mtu = request.mtu, .ingress = request.ingress});
  } catch (const sdk::Failure& failure) {
    if (failure.code() != SKEP_E_EXISTS) throw;
    throw sdk::Failure(SKEP_E_UNAVAILABLE,
                       "the tunnel's UDP port " + std::to_string(request.tunnel.port) +
                           " is in use on this node; stop the program that uses it");
  }
}

void compare_tunnel(net::Netlink& home, const std::string& name, const sdk::Tunnel& tunnel,
                    net::Drift& drift) {
  if (!home.request([&](nl_sock* socket) { return has_tunnel(socket, name, tunnel); }))
    drift.push_back("VXLAN " + name + " has wrong tunnel settings");
}

uint32_t mtu_at(net::Netlink& netlink, const std::string& address) {
  int index = 0;
  each_address(netlink, [&](int link, const std::string& text, int) {
    if (text == address) index = link;
  });
  for (const net::LinkInfo& link : netlink.links()) {
    if (link.index == index) return link.mtu;
  }
  throw sdk::Failure(SKEP_E_UNAVAILABLE, "no interface of this node has its address " + address +
                                             "; behind NAT it needs a route to it");
}

std::set<std::string> single_addresses(net::Netlink& netlink, int link) {
  std::set<std::string> found;
  each_address(netlink, [&](int index, const std::string& text, int prefix) {
    if (index == link && prefix == 32) found.insert(text);
  });
  return found;
}

void remove_single_address(net::Netlink& netlink, int link, const std::string& address) {
  const net::LinkAddress entry(net::checked(rtnl_addr_alloc()));
  rtnl_addr_set_ifindex(entry.get(), link);
  require(rtnl_addr_set_local(entry.get(), net::parse(address, AF_INET).get()), address);
  netlink.request([&](nl_sock* socket) {
    const int error = rtnl_addr_delete(socket, entry.get(), 0);
    if (-error != NLE_NOADDR) require(error, "removing the address ", address);
  });
}

void pin_to_port(net::Netlink& netlink, int port, const std::string& mac) {
  add_entry(netlink, {port, "", mac, NTF_MASTER});
}

void add_vxlan_entries(net::Netlink& netlink, int vxlan, const sdk::Peer& peer) {
  add_entry(netlink, {vxlan, peer.node_address, peer.mac, NTF_SELF});
  add_entry(netlink, {vxlan, peer.address, peer.mac});
}

void add_peer(net::Netlink& netlink, int vxlan, const sdk::Peer& peer) {
  pin_to_port(netlink, vxlan, peer.mac);
  add_vxlan_entries(netlink, vxlan, peer);
}

EntryTables read_entries(net::Netlink& netlink, int vxlan) {
  EntryTables found;
  netlink.request([&](nl_sock* socket) {
    const auto add = [&](rtnl_neigh* entry) {
      if (!rtnl_neigh_get_lladdr(entry)) return;
      const std::string mac = net::text_of(rtnl_neigh_get_lladdr(entry));
      const int link = rtnl_neigh_get_ifindex(entry);
      const nl_addr* const address = rtnl_neigh_get_dst(entry);
      if (address == nullptr) {
        // Skip the kernel's copy of each entry for the default VLAN, which this bridge doesn't use.
        if (rtnl_neigh_get_state(entry) == NUD_NOARP && rtnl_neigh_get_vlan(entry) <= 0)
          found.ports[mac] = link;
      } else if (link == vxlan && rtnl_neigh_get_family(entry) == AF_BRIDGE) {
        found.nodes[mac] = net::text_of(address);
      } else if (link == vxlan && rtnl_neigh_get_family(entry) == AF_INET) {
        found.neighbours[net::text_of(address)] = mac;
      }
    };
    each_neighbour(socket, AF_INET, add);
    each_neighbour(socket, AF_BRIDGE, add);
  });
  return found;
}

std::set<std::string> peer_entries(net::Netlink& netlink, int vxlan) {
  const EntryTables tables = read_entries(netlink, vxlan);
  std::set<std::string> found;
  for (const auto& [address, mac] : tables.neighbours) found.insert(address);
  for (const auto& [mac, node] : tables.nodes) found.insert(mac);
  return found;
}

void remove_vxlan_entry(net::Netlink& netlink, int vxlan, const std::string& address_or_mac) {
  if (sdk::Ipv4Subnet::number_of(address_or_mac))
    return remove_entry(netlink, {vxlan, address_or_mac});
  remove_entry(netlink, {vxlan, "", address_or_mac, NTF_SELF});
}

void remove_peer_entry(net::Netlink& netlink, int vxlan, const std::string& address_or_mac) {
  if (!sdk::Ipv4Subnet::number_of(address_or_mac))
    remove_entry(netlink, {vxlan, "", address_or_mac, NTF_MASTER});
  remove_vxlan_entry(netlink, vxlan, address_or_mac);
}

}  // namespace skep::net_vxlan
