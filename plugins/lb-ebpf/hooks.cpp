// Attaches programs to tc hooks, and lists devices and routes. libbpf sets the filters. libnl lists
// what is there and adds the qdisc, because libbpf prints a warning for each expected "exists" or
// "not found".
// SPDX-License-Identifier: Apache-2.0
#include "hooks.hpp"

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <linux/if_ether.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>
#include <net/if_arp.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <netlink/route/addr.h>
#include <netlink/route/classifier.h>
#include <netlink/route/link.h>
#include <netlink/route/link/vxlan.h>
#include <netlink/route/qdisc.h>
#include <sys/socket.h>

#include <cstring>
#include <map>

#include "sdk/net/libnl.hpp"
#include "sdk/net/netlink.hpp"
#include "skep/cpp/driver.hpp"
#include "system.hpp"

namespace skep::lb_ebpf {
namespace {

constexpr uint32_t kFilterPriority = 0x736b;  // "sk"
constexpr uint32_t kFilterHandle = 1;

void check_netlink(int result, const std::string& action) {
  if (result >= 0) return;
  throw sdk::Failure(result == -NLE_NODEV ? SKEP_E_NOTFOUND : SKEP_E_INTERNAL,
                     "can't " + action + ": " + nl_geterror(result));
}

// The libbpf structs that identify our tc filter. libbpf requires even their padding to be zero.
struct OwnFilter {
  OwnFilter(uint32_t device, Direction direction) {
    std::memset(&hook, 0, sizeof hook);
    hook.sz = sizeof hook;
    hook.ifindex = static_cast<int>(device);
    hook.attach_point = direction == Direction::ingress ? BPF_TC_INGRESS : BPF_TC_EGRESS;
    std::memset(&options, 0, sizeof options);
    options.sz = sizeof options;
    options.handle = kFilterHandle;
    options.priority = kFilterPriority;
  }
  bpf_tc_hook hook;
  bpf_tc_opts options;
};

std::unique_ptr<rtnl_qdisc, void (*)(rtnl_qdisc*)> clsact_of(uint32_t device) {
  rtnl_qdisc* const qdisc = rtnl_qdisc_alloc();
  if (qdisc == nullptr) throw std::bad_alloc();
  rtnl_tc_set_ifindex(TC_CAST(qdisc), static_cast<int>(device));
  rtnl_tc_set_parent(TC_CAST(qdisc), TC_H_CLSACT);
  rtnl_tc_set_handle(TC_CAST(qdisc), TC_H_MAKE(TC_H_CLSACT, 0));
  rtnl_tc_set_kind(TC_CAST(qdisc), "clsact");
  return {qdisc, rtnl_qdisc_put};
}

int add_destination(nl_msg* message, void* ranges) {
  nlmsghdr* const header = nlmsg_hdr(message);
  const nlattr* const address = nlmsg_find_attr(header, sizeof(rtmsg), RTA_DST);
  const Range range = {address != nullptr ? nla_get_u32(address) : 0u,
                       static_cast<const rtmsg*>(nlmsg_data(header))->rtm_dst_len};
  static_cast<Ranges*>(ranges)->insert(range);
  return NL_OK;
}

// Returns the destinations of the routes with this table, type and device (0: any). The kernel does
// the filtering, since a router may have many routes. That needs a separate netlink socket with
// strict checking, because strict checking would refuse libnl's own requests.
Ranges route_destinations(uint8_t table, uint8_t type, uint32_t device) {
  const std::unique_ptr<nl_sock, void (*)(nl_sock*)> strict(nl_socket_alloc(), nl_socket_free);
  if (!strict) throw std::bad_alloc();
  check_netlink(nl_connect(strict.get(), NETLINK_ROUTE), "open a netlink socket");
  const int on = 1;
  checked(setsockopt(nl_socket_get_fd(strict.get()), SOL_NETLINK, NETLINK_GET_STRICT_CHK, &on,
                     sizeof on),
          "filter a list of routes");
  struct {
    rtmsg route;
    rtattr attribute;
    uint32_t device;
  } request = {};
  request.route.rtm_family = AF_INET;
  request.route.rtm_table = table;
  request.route.rtm_type = type;
  request.attribute = {sizeof(rtattr) + sizeof device, RTA_OIF};
  request.device = device;
  Ranges ranges;
  nl_socket_modify_cb(strict.get(), NL_CB_VALID, NL_CB_CUSTOM, add_destination, &ranges);
  check_netlink(nl_send_simple(strict.get(), RTM_GETROUTE, NLM_F_DUMP, &request,
                               device != 0 ? sizeof request : sizeof request.route),
                "ask for routes");
  check_netlink(nl_recvmsgs_default(strict.get()), "list routes");
  return ranges;
}

}  // namespace

Ranges local_ranges() {
  return route_destinations(RT_TABLE_LOCAL, RTN_LOCAL, 0);
}

Ranges ranges_behind(uint32_t device) {
  return route_destinations(RT_TABLE_MAIN, RTN_UNICAST, device);
}

Hooks::Hooks() : socket_(nl_socket_alloc(), nl_socket_free) {
  if (!socket_) throw std::bad_alloc();
  check_netlink(nl_connect(socket_.get(), NETLINK_ROUTE), "open a netlink socket");
}

std::vector<Device> Hooks::devices() {
  nl_cache* cache = nullptr;
  std::map<int, Ranges> subnets;
  check_netlink(rtnl_addr_alloc_cache(socket_.get(), &cache), "list the node's addresses");
  net::consume<rtnl_addr>(cache, [&](rtnl_addr* entry) {
    const nl_addr* const local = rtnl_addr_get_local(entry);
    if (rtnl_addr_get_family(entry) != AF_INET || local == nullptr) return;
    Range subnet = {.prefix = static_cast<uint32_t>(rtnl_addr_get_prefixlen(entry))};
    std::memcpy(&subnet.address, nl_addr_get_binary_addr(local), sizeof subnet.address);
    subnet.address &= subnet.mask();
    subnets[rtnl_addr_get_ifindex(entry)].insert(subnet);
  });
  std::vector<Device> all;
  check_netlink(rtnl_link_alloc_cache(socket_.get(), AF_UNSPEC, &cache), "list the node's devices");
  net::consume<rtnl_link>(cache, [&](rtnl_link* link) {
    const int index = rtnl_link_get_ifindex(link);
    all.push_back({static_cast<uint32_t>(index), rtnl_link_get_arptype(link) == ARPHRD_ETHER,
                   subnets[index]});
    all.back().mtu = rtnl_link_get_mtu(link);
    if (rtnl_link_is_vxlan(link))
      check_netlink(rtnl_link_vxlan_get_port(link, &all.back().udp_port), "read a VXLAN's port");
    const char* const kind = rtnl_link_get_type(link);
    all.back().drivers_bridge =
        kind != nullptr && std::strcmp(kind, "bridge") == 0 &&
        (rtnl_link_get_group(link) & net::kGroupFamilyMask) == net::kGroupFamily;
    const nl_addr* const mac = rtnl_link_get_addr(link);
    if (!all.back().ethernet || mac == nullptr) return;
    std::memcpy(&all.back().mac, nl_addr_get_binary_addr(mac), ETH_ALEN);
    all.back().peer = static_cast<uint32_t>(rtnl_link_get_link(link));
  });
  return all;
}

void Hooks::attach(uint32_t device, Direction direction, int program) {
  if (runs(device, direction, program)) return;
  const int added =
      rtnl_qdisc_add(socket_.get(), clsact_of(device).get(), NLM_F_CREATE | NLM_F_EXCL);
  if (added != -NLE_EXIST) check_netlink(added, "add a clsact qdisc (CONFIG_NET_SCH_INGRESS)");
  OwnFilter filter(device, direction);
  filter.options.prog_fd = program;
  filter.options.flags = BPF_TC_F_REPLACE;
  checked(bpf_tc_attach(&filter.hook, &filter.options), "add a tc filter (CONFIG_NET_CLS_BPF)");
}

bool Hooks::runs(uint32_t device, Direction direction, int program) {
  if (!filters(device, direction).ours) return false;
  bpf_prog_info info;
  std::memset(&info, 0, sizeof info);
  uint32_t bytes = sizeof info;
  checked(bpf_obj_get_info_by_fd(program, &info, &bytes), "inspect an eBPF program");
  OwnFilter filter(device, direction);
  return bpf_tc_query(&filter.hook, &filter.options) == 0 && filter.options.prog_id == info.id;
}

void Hooks::detach(uint32_t device) {
  const Filters in = filters(device, Direction::ingress);
  const Filters out = filters(device, Direction::egress);
  if (!in.ours && !out.ours) return;
  if (!in.others && !out.others && rtnl_qdisc_delete(socket_.get(), clsact_of(device).get()) == 0)
    return;
  for (const Direction direction : {Direction::ingress, Direction::egress}) {
    if (!filters(device, direction).ours) continue;
    const OwnFilter filter(device, direction);
    checked(bpf_tc_detach(&filter.hook, &filter.options), "remove a tc filter");
  }
}

Hooks::Filters Hooks::filters(uint32_t device, Direction direction) {
  const uint32_t side = direction == Direction::ingress ? TC_H_MIN_INGRESS : TC_H_MIN_EGRESS;
  nl_cache* cache = nullptr;
  check_netlink(rtnl_cls_alloc_cache(socket_.get(), static_cast<int>(device),
                                     TC_H_MAKE(TC_H_CLSACT, side), &cache),
                "list tc filters");
  Filters found;
  net::consume<rtnl_cls>(cache, [&](rtnl_cls* filter) {
    (rtnl_cls_get_prio(filter) == kFilterPriority ? found.ours : found.others) = true;
  });
  return found;
}

}  // namespace skep::lb_ebpf
