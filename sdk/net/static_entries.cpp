// Reads and changes static neighbour and forwarding entries. libnl treats both tables as lists of
// neighbours, and tells them apart by family.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/static_entries.hpp"

#include <netlink/route/neighbour.h>

#include "sdk/net/libnl.hpp"

namespace skep::net {
namespace {

using Neighbour = std::unique_ptr<rtnl_neigh, Freer<rtnl_neigh_put>>;

Neighbour neighbour_of(const StaticEntry& entry) {
  Neighbour neighbour(checked(rtnl_neigh_alloc()));
  rtnl_neigh_set_ifindex(neighbour.get(), entry.link);
  // A bridge's static entry needs NUD_NOARP: NUD_PERMANENT would mark the MAC as the bridge's own.
  rtnl_neigh_set_state(neighbour.get(), entry.table == NTF_MASTER ? NUD_NOARP : NUD_PERMANENT);
  if (!entry.mac.empty()) rtnl_neigh_set_lladdr(neighbour.get(), parse(entry.mac, AF_LLC).get());
  if (!entry.address.empty()) {
    require(rtnl_neigh_set_dst(neighbour.get(), parse(entry.address, AF_INET).get()),
            "the address ", entry.address);
  }
  if (entry.table != 0) {
    rtnl_neigh_set_family(neighbour.get(), AF_BRIDGE);  // after the address, or libnl refuses that
    rtnl_neigh_set_flags(neighbour.get(), entry.table);
  }
  return neighbour;
}

}  // namespace

void add_entry(Netlink& netlink, const StaticEntry& entry) {
  netlink.request([&](nl_sock* socket) {
    require(rtnl_neigh_add(socket, neighbour_of(entry).get(), NLM_F_CREATE | NLM_F_REPLACE),
            "the entry for ", entry.mac);
  });
}

void remove_entry(Netlink& netlink, const StaticEntry& entry) {
  netlink.request([&](nl_sock* socket) {
    const int error = rtnl_neigh_delete(socket, neighbour_of(entry).get(), 0);
    if (!absent(error)) require(error, "removing the entry for ", entry.address + entry.mac);
  });
}

std::set<StaticEntry> static_entries(Netlink& netlink) {
  std::set<StaticEntry> found;
  netlink.request([&](nl_sock* socket) {
    nl_cache* list = nullptr;
    require(rtnl_neigh_alloc_cache_flags(socket, &list, NL_CACHE_AF_ITER),
            "the list of neighbours");
    consume<rtnl_neigh>(list, [&](rtnl_neigh* entry) {
      const nl_addr* const mac = rtnl_neigh_get_lladdr(entry);
      const int link = rtnl_neigh_get_ifindex(entry);
      const int family = rtnl_neigh_get_family(entry);
      const int state = rtnl_neigh_get_state(entry);
      if (mac == nullptr) return;
      if (family == AF_INET && state == NUD_PERMANENT)
        found.insert(StaticEntry{link, text_of(rtnl_neigh_get_dst(entry)), text_of(mac)});
      if (family == AF_BRIDGE && state == NUD_NOARP && rtnl_neigh_get_vlan(entry) <= 0)
        found.insert(StaticEntry{link, "", text_of(mac), NTF_MASTER});
    });
  });
  return found;
}

}  // namespace skep::net
