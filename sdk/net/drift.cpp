// Compares network interfaces with their desired state, and repairs them. Reading the kernel's
// state costs five netlink dumps for any number of interfaces, and one more for each tc filter.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/net/drift.hpp"

#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/ipv6.h>
#include <linux/pkt_cls.h>
#include <netlink/msg.h>
#include <netlink/route/rule.h>

#include <algorithm>
#include <cstring>

#include "sdk/net/cidr.hpp"
#include "sdk/net/libnl.hpp"

namespace skep::net {
namespace {

// The subnet of an address: 10.1.2.0/24 for "10.1.2.3/24".
Address subnet_of(const std::string& cidr) {
  Address subnet = parse(cidr, AF_INET);
  uint32_t number = 0;
  std::memcpy(&number, nl_addr_get_binary_addr(subnet.get()), sizeof number);
  number &=
      htonl(static_cast<uint32_t>(~uint64_t{0} << (32 - nl_addr_get_prefixlen(subnet.get()))));
  require(nl_addr_set_binary_addr(subnet.get(), &number, sizeof number), "the subnet of ", cidr);
  return subnet;
}

// Adds a route to `cidr`'s subnet with source address `own`, as the kernel does for a new address.
void add_subnet_route(nl_sock* socket, int link, const std::string& cidr, const std::string& own) {
  const Route route(checked(rtnl_route_alloc()));
  const Address source = parse(os::without_prefix(own), AF_INET);
  require(rtnl_route_set_dst(route.get(), subnet_of(cidr).get()), "the route of ", cidr);
  require(rtnl_route_set_pref_src(route.get(), source.get()), "the route of ", cidr);
  rtnl_route_set_protocol(route.get(), RTPROT_KERNEL);
  rtnl_route_set_scope(route.get(), RT_SCOPE_LINK);
  rtnl_nexthop* hop = checked(rtnl_route_nh_alloc());
  rtnl_route_nh_set_ifindex(hop, link);
  rtnl_route_add_nexthop(route.get(), hop);  // takes over `hop`
  const int error = rtnl_route_add(socket, route.get(), NLM_F_CREATE);
  if (-error != NLE_EXIST) require(error, "the route of ", cidr);
}

// The routing table for packets from the address `cidr`. Its number is the address itself.
uint32_t table_of(const std::string& cidr) {
  return ntohl(inet_addr(os::without_prefix(cidr).c_str()));
}

// Adds a policy routing rule that sends packets from spec.gateway_source through spec.gateway.
// Strict reverse-path filtering (rp_filter) uses this rule too. The rule stays when the interface
// is deleted, but has no effect without that interface's route.
void route_by_source(Netlink& netlink, int link, const LinkSpec& spec) {
  constexpr uint32_t kPriority = 32000;  // shortly before the main table
  const std::string& source = spec.gateway_source;
  const auto must = [&](int error) {
    if (-error != NLE_EXIST) require(error, "routing (CONFIG_IP_MULTIPLE_TABLES) from ", source);
  };
  netlink.add_default_route(link, spec.gateway, table_of(source));
  const Route own_subnet(checked(rtnl_route_alloc()));
  must(rtnl_route_set_dst(own_subnet.get(), subnet_of(source).get()));
  must(rtnl_route_set_type(own_subnet.get(), RTN_THROW));  // leaves it to the main table
  rtnl_route_set_table(own_subnet.get(), table_of(source));
  const std::unique_ptr<rtnl_rule, Freer<rtnl_rule_put>> rule(checked(rtnl_rule_alloc()));
  must(rtnl_rule_set_src(rule.get(), parse(os::without_prefix(source), AF_INET).get()));
  rtnl_rule_set_prio(rule.get(), kPriority);
  rtnl_rule_set_action(rule.get(), FR_ACT_TO_TBL);
  rtnl_rule_set_table(rule.get(), table_of(source));
  netlink.request([&](nl_sock* socket) {
    must(rtnl_route_add(socket, own_subnet.get(), NLM_F_EXCL));
    must(rtnl_rule_add(socket, rule.get(), NLM_F_EXCL));
  });
}

bool has_source_rule(Netlink& netlink, const std::string& source) {
  nl_cache* list = nullptr;
  netlink.request([&](nl_sock* socket) {
    require(rtnl_rule_alloc_cache(socket, AF_INET, &list), "the list of routing rules");
  });
  bool found = false;
  consume<rtnl_rule>(
      list, [&](rtnl_rule* rule) { found |= rtnl_rule_get_table(rule) == table_of(source); });
  return found;
}

std::vector<std::string> addresses_of(const LinkSpec& spec) {
  std::vector<std::string> all = spec.more_addresses;
  if (!spec.address.empty()) all.insert(all.begin(), spec.address);
  return all;
}

bool has_wrong_mac(const LinkInfo& link, const LinkSpec& spec) {
  return !spec.mac.empty() && strcasecmp(link.mac.c_str(), spec.mac.c_str()) != 0;
}

void set_mtu_and_mac(nl_sock* socket, const LinkInfo& present, const LinkSpec& spec) {
  const Link link(checked(rtnl_link_alloc()));
  const Link change(checked(rtnl_link_alloc()));
  rtnl_link_set_ifindex(link.get(), present.index);
  rtnl_link_set_mtu(change.get(), spec.mtu);
  if (has_wrong_mac(present, spec)) rtnl_link_set_addr(change.get(), parse(spec.mac, AF_LLC).get());
  require(rtnl_link_change(socket, link.get(), change.get(), 0), "MTU and MAC of ", spec.name);
}

LinkInfo existing_link(Netlink& netlink, const std::string& name) {
  const std::optional<LinkInfo> link = netlink.link(name);
  if (!link) throw Failure(SKEP_E_UNAVAILABLE, "link " + name + " is gone");
  return *link;
}

std::string switch_name(int attribute) {
  if (attribute == IFLA_BRPORT_ISOLATED) return "isolation";
  if (attribute == IFLA_BRPORT_LEARNING) return "learning";
  if (attribute == IFLA_BRPORT_UNICAST_FLOOD) return "flooding";
  return "port attribute " + std::to_string(attribute);
}

using Messages = std::vector<std::unique_ptr<nl_msg, Freer<nlmsg_free>>>;

int keep_message(nl_msg* message, void* messages) try {
  static_cast<Messages*>(messages)->emplace_back(message);
  nlmsg_get(message);
  return NL_OK;
} catch (const std::bad_alloc&) {
  return -NLE_NOMEM;
}

// Returns a netlink dump's raw messages. The kernel may skip entries if they change during the
// dump. That is no error here, because confirmed() reads the state twice, and reports an entry as
// missing only if both readings lack it.
template <class Head>
Messages dump_with(nl_sock* socket, int type, Head head, const char* what) {
  Messages messages;
  const std::unique_ptr<nl_cb, Freer<nl_cb_put>> reader(checked(nl_cb_alloc(NL_CB_DEFAULT)));
  nl_cb_set(reader.get(), NL_CB_VALID, NL_CB_CUSTOM, keep_message, &messages);
  require(nl_send_simple(socket, type, NLM_F_DUMP, &head, sizeof head), what);
  const int error = nl_recvmsgs(socket, reader.get());
  if (-error != NLE_DUMP_INTR) require(error, what);
  return messages;
}

Messages dump(nl_sock* socket, int type, unsigned char family, const char* what) {
  return dump_with(socket, type, rtgenmsg{family}, what);
}

// The netlink header for our tc filter on an interface. It has priority 1, so it runs first. `hook`
// is TC_H_MIN_INGRESS or TC_H_MIN_EGRESS.
tcmsg first_filter(int link, uint32_t hook) {
  constexpr uint32_t kPriority = 1;
  return {.tcm_ifindex = link,
          .tcm_handle = 1,
          .tcm_parent = TC_H_MAKE(TC_H_CLSACT, hook),
          .tcm_info = TC_H_MAKE(kPriority << 16, htons(ETH_P_ALL))};
}

// Installs a BPF tc filter, or the clsact qdisc if `filter` is empty. libnl 3.7 supports neither.
int send_to_tc(nl_sock* socket, int type, int flags, tcmsg head, const FrameFilter& filter) {
  std::unique_ptr<nl_msg, Freer<nlmsg_free>> owner(checked(nlmsg_alloc_simple(type, flags)));
  nl_msg* const message = owner.get();
  const auto must = [](int result) { require(result, "a request to tc"); };
  must(nlmsg_append(message, &head, sizeof head, NLMSG_ALIGNTO));
  must(nla_put_string(message, TCA_KIND, filter.empty() ? "clsact" : "bpf"));
  if (!filter.empty()) {
    nlattr* const options = checked(nla_nest_start(message, TCA_OPTIONS));
    must(nla_put_u16(message, TCA_BPF_OPS_LEN, static_cast<uint16_t>(filter.size())));
    must(nla_put(message, TCA_BPF_OPS, static_cast<int>(filter.size() * sizeof(sock_filter)),
                 filter.data()));
    must(nla_put_u32(message, TCA_BPF_FLAGS, TCA_BPF_FLAG_ACT_DIRECT));
    must(nla_nest_end(message, options));
  }
  return nl_send_sync(socket, owner.release());
}

// Installs a tc filter. The kernel replaces an old one atomically, so no frame passes unchecked.
void set_filter(Netlink& netlink, const LinkInfo& link, uint32_t hook, const FrameFilter& filter) {
  if (filter.empty()) return;
  netlink.request([&](nl_sock* socket) {
    const tcmsg qdisc = {.tcm_ifindex = link.index,
                         .tcm_handle = TC_H_MAKE(TC_H_CLSACT, 0),
                         .tcm_parent = TC_H_CLSACT};
    const int added = send_to_tc(socket, RTM_NEWQDISC, NLM_F_CREATE | NLM_F_EXCL, qdisc, {});
    if (-added != NLE_EXIST) require(added, "the qdisc (CONFIG_NET_SCH_INGRESS) of ", link.name);
    require(
        send_to_tc(socket, RTM_NEWTFILTER, NLM_F_CREATE, first_filter(link.index, hook), filter),
        "the filter (CONFIG_NET_CLS_BPF) of ", link.name);
  });
}

bool lacks_filter(Netlink& netlink, int link, uint32_t hook, const FrameFilter& filter) {
  if (filter.empty()) return false;
  const Messages all = netlink.request([&](nl_sock* socket) {
    return dump_with(socket, RTM_GETTFILTER, first_filter(link, hook), "the list of filters");
  });
  return std::ranges::none_of(all, [&](const auto& message) {
    const nlattr* const options =
        nlmsg_find_attr(nlmsg_hdr(message.get()), sizeof(tcmsg), TCA_OPTIONS);
    if (options == nullptr) return false;
    const nlattr* const program =
        nla_find(static_cast<nlattr*>(nla_data(options)), nla_len(options), TCA_BPF_OPS);
    return program != nullptr &&
           nla_memcmp(program, filter.data(), filter.size() * sizeof(sock_filter)) == 0;
  });
}

}  // namespace

Drift confirmed(const std::function<void(Drift&)>& read) {
  Drift drift;
  read(drift);
  if (drift.empty()) return drift;
  const std::set<std::string> first(drift.begin(), drift.end());
  drift.clear();
  read(drift);
  std::erase_if(drift, [&](const std::string& sentence) { return !first.contains(sentence); });
  return drift;
}

int correct_link(Netlink& netlink, const LinkSpec& spec) {
  const LinkInfo link = existing_link(netlink, spec.name);
  set_filter(netlink, link, TC_H_MIN_INGRESS, spec.ingress);
  set_filter(netlink, link, TC_H_MIN_EGRESS, spec.egress);
  if (link.mtu != spec.mtu || has_wrong_mac(link, spec))
    netlink.request([&](nl_sock* socket) { set_mtu_and_mac(socket, link, spec); });
  if (!link.adopted) netlink.disable_ipv6(spec.name);
  if (!spec.bridge.empty()) {
    const int bridge = existing_link(netlink, spec.bridge).index;
    if (link.master != bridge) netlink.make_port(link.index, bridge);
  }
  if (!spec.mac_behind.empty()) add_entry(netlink, {link.index, "", spec.mac_behind, NTF_MASTER});
  for (const auto& [attribute, on] : spec.switches)
    netlink.set_port_switch(link.index, attribute, on);
  if (!link.up) netlink.set_up(link.index);
  for (const std::string& address : addresses_of(spec)) {
    netlink.add_address(link.index, address);
    netlink.request(
        [&](nl_sock* socket) { add_subnet_route(socket, link.index, address, address); });
  }
  for (const std::string& subnet : spec.more_subnets) {
    netlink.request(
        [&](nl_sock* socket) { add_subnet_route(socket, link.index, subnet, spec.address); });
  }
  if (!spec.gateway_source.empty()) {
    route_by_source(netlink, link.index, spec);
  } else if (!spec.gateway.empty()) {
    netlink.add_default_route(link.index, spec.gateway);
  }
  for (const auto& [address, mac] : spec.neighbours) add_entry(netlink, {link.index, address, mac});
  return link.index;
}

LinkSnapshot::LinkSnapshot(Netlink& netlink) : netlink_(netlink) {
  bool has_ports = false;
  for (const LinkInfo& link : netlink.links()) {
    links_[link.name] = link;
    has_ports |= link.master != 0;
  }
  netlink.request([&](nl_sock* socket) {
    read_addresses(socket);
    read_routes(socket);
    read_ipv6(socket);
    if (has_ports) read_switches(socket);
  });
}

void LinkSnapshot::read_addresses(nl_sock* socket) {
  nl_cache* list = nullptr;
  require(rtnl_addr_alloc_cache(socket, &list), "the list of addresses");
  consume<rtnl_addr>(list, [&](rtnl_addr* address) {
    if (rtnl_addr_get_family(address) != AF_INET) return;
    addresses_.emplace(rtnl_addr_get_ifindex(address), text_of(rtnl_addr_get_local(address)));
  });
}

// Parses routes one by one: libnl's own dump fails entirely if one has an unknown encapsulation.
void LinkSnapshot::read_routes(nl_sock* socket) {
  for (const auto& message : dump(socket, RTM_GETROUTE, AF_INET, "the list of routes")) {
    rtnl_route* route = nullptr;
    if (rtnl_route_parse(nlmsg_hdr(message.get()), &route) < 0) continue;
    const Route owner(route);
    if (rtnl_route_get_nnexthops(route) != 1) continue;
    rtnl_nexthop* const hop = rtnl_route_nexthop_n(route, 0);
    const nl_addr* const gateway = rtnl_route_nh_get_gateway(hop);
    if (rtnl_route_get_table(route) != RT_TABLE_MAIN) {
      if (gateway) source_gateways_.emplace(rtnl_route_nh_get_ifindex(hop), text_of(gateway));
    } else if (gateway == nullptr) {
      subnets_.emplace(rtnl_route_nh_get_ifindex(hop), text_of(rtnl_route_get_dst(route)));
    } else if (nl_addr_get_prefixlen(rtnl_route_get_dst(route)) == 0) {
      gateways_.emplace(rtnl_route_nh_get_ifindex(hop), text_of(gateway));
    }
  }
}

// Reads the bridge ports' flags from raw messages: libnl 3.7 doesn't parse the isolation flag.
void LinkSnapshot::read_switches(nl_sock* socket) {
  for (const auto& message : dump(socket, RTM_GETLINK, AF_BRIDGE, "the list of ports")) {
    nlmsghdr* const header = nlmsg_hdr(message.get());
    const int link = static_cast<const ifinfomsg*>(nlmsg_data(header))->ifi_index;
    const nlattr* const port = nlmsg_find_attr(header, sizeof(ifinfomsg), IFLA_PROTINFO);
    if (port == nullptr) continue;
    int left = nla_len(port);
    for (auto* at = static_cast<nlattr*>(nla_data(port)); nla_ok(at, left);
         at = nla_next(at, &left)) {
      if (nla_len(at) == 1 && nla_get_u8(at) != 0) switches_on_.emplace(link, nla_type(at));
    }
  }
}

// Finds the interfaces with IPv6 on. The settings are an int32 array that libnl 3.7 doesn't expose.
void LinkSnapshot::read_ipv6(nl_sock* socket) {
  for (const auto& message : dump(socket, RTM_GETLINK, AF_INET6, "the list of IPv6 links")) {
    nlmsghdr* const header = nlmsg_hdr(message.get());
    const auto* link = static_cast<const ifinfomsg*>(nlmsg_data(header));
    const nlattr* const ipv6 = nlmsg_find_attr(header, sizeof *link, IFLA_PROTINFO);
    if (ipv6 == nullptr) continue;
    const nlattr* const settings =
        nla_find(static_cast<nlattr*>(nla_data(ipv6)), nla_len(ipv6), IFLA_INET6_CONF);
    if (settings && static_cast<const int32_t*>(nla_data(settings))[DEVCONF_DISABLE_IPV6] == 0)
      ipv6_on_.insert(link->ifi_index);
  }
}

bool LinkSnapshot::has_entry(StaticEntry entry) const {
  if (!entries_) entries_ = static_entries(netlink_);
  entry.mac = text_of(parse(entry.mac, AF_LLC).get());
  return entries_->contains(entry);
}

int LinkSnapshot::index_of(const std::string& name) const {
  return links_.contains(name) ? links_.at(name).index : 0;
}

bool LinkSnapshot::compare(const LinkSpec& spec, const std::string& subject, Drift& drift) const {
  const auto report = [&](const std::string& difference) {
    drift.push_back(subject + " " + difference);
    return false;
  };
  if (!links_.contains(spec.name)) return report("is missing");
  const LinkInfo& link = links_.at(spec.name);
  if (!link.up) return report("is down");
  if (!spec.bridge.empty() && (link.master == 0 || link.master != index_of(spec.bridge)))
    return report("is not a port of bridge " + spec.bridge);
  if (link.mtu != spec.mtu)
    report("has MTU " + std::to_string(link.mtu) + " instead of " + std::to_string(spec.mtu));
  if (has_wrong_mac(link, spec)) report("has MAC " + link.mac + " instead of " + spec.mac);
  if (!link.adopted && ipv6_on_.contains(link.index)) report("has IPv6 on");
  for (const auto& [attribute, on] : spec.switches) {
    if (switches_on_.contains({link.index, attribute}) != on)
      report("has " + switch_name(attribute) + (on ? " off" : " on"));
  }
  if (lacks_filter(netlink_, link.index, TC_H_MIN_INGRESS, spec.ingress) ||
      lacks_filter(netlink_, link.index, TC_H_MIN_EGRESS, spec.egress))
    report("lacks its address filter");
  if (!spec.mac_behind.empty() && !has_entry({link.index, "", spec.mac_behind, NTF_MASTER}))
    report("lacks the forwarding entry " + spec.mac_behind);
  // Of the checks below, report only the first that fails. When an address is removed, the kernel
  // also drops routes and neighbours, so later failures may be mere consequences.
  const size_t reported = drift.size();
  const auto need = [&](const auto& present, const std::string& what, const std::string& value) {
    if (drift.size() == reported && !present.contains({link.index, value}))
      report("lacks the " + what + " " + value);
  };
  for (const std::string& address : addresses_of(spec)) {
    need(addresses_, "address", address);
    need(subnets_, "route to", text_of(subnet_of(address).get()));
  }
  for (const std::string& subnet : spec.more_subnets) need(subnets_, "route to", subnet);
  if (!spec.gateway_source.empty()) {
    need(source_gateways_, "route for replies via", spec.gateway);
    if (!has_source_rule(netlink_, spec.gateway_source)) report("lacks its routing rule");
  } else if (!spec.gateway.empty()) {
    need(gateways_, "default route via", spec.gateway);
  }
  for (const auto& [address, mac] : spec.neighbours) {
    if (drift.size() == reported && !has_entry({link.index, address, mac}))
      report("lacks the neighbour " + address);
  }
  return true;
}

}  // namespace skep::net
