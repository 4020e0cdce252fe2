// Attaches the eBPF programs for published ports, and tracks the node's addresses. Each netlink
// address event makes it read all devices again, so a lost event does no harm. Before it changes
// the node, it records in run_dir what detach() will have to undo.
// SPDX-License-Identifier: Apache-2.0
#include "mesh.hpp"

#include <linux/rtnetlink.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <array>
#include <fstream>

#include "sdk/net/firewall_tags.hpp"
#include "services.hpp"

namespace skep::lb_ebpf {
namespace {

constexpr uint32_t kLinksMax = 4'096;
constexpr uint32_t kLoopbackIndex = 1;
constexpr int64_t kTcpIpHeaderBytes = 40;
constexpr int64_t kEphemeralPortMin = 32'768;
constexpr const char* kAttachedFile = "mesh-attached";

constexpr const char* kTable = "table ip skep_ebpf";
static_assert(firewall_tag == net::kEbpfFirewallTag);

// Adding before deleting makes the deletion succeed whether or not the table was there.
std::string table_removal() {
  return std::string("add ") + kTable + "\ndelete " + kTable + "\n";
}

std::string table_commands() {
  return table_removal() + kTable + " {\nchain passed {\ntype filter hook input priority " +
         net::kAfterFirewalls + "\nmeta priority != " + std::to_string(firewall_tag) +
         " accept\nct status dnat accept\n" +  // the operator has led it to another server
         net::kHandBack + "}\n}\n";
}

struct LoopbackSwitch {
  const char* name;
  uint32_t value;
};
constexpr std::array<LoopbackSwitch, 3> kLoopbackSwitches = {
    {{"route_localnet", 1}, {"accept_local", 1}, {"rp_filter", 2}}};

std::string switch_path(const char* name) {
  return std::string("/proc/sys/net/ipv4/conf/lo/") + name;
}

// Reads an integer from a file. Returns 0 if the file is missing.
uint32_t number_in(const std::string& path) {
  uint32_t number = 0;
  std::ifstream(path) >> number;
  return number;
}

Descriptor subscribe_to_addresses() {
  Descriptor events(
      checked(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE),
              "open a netlink socket"));
  const sockaddr_nl groups = {.nl_family = AF_NETLINK,
                              .nl_groups = RTMGRP_IPV4_IFADDR | RTMGRP_IPV4_ROUTE};
  checked(bind(events.get(), reinterpret_cast<const sockaddr*>(&groups), sizeof groups),
          "follow the node's addresses");
  return events;
}

// Reads all pending events, and returns whether the local addresses may have changed. Route events
// matter only for the local table.
bool addresses_may_differ(int events) {
  struct {
    nlmsghdr header;
    rtmsg route;
  } event = {};
  bool differ = false;
  while (recv(events, &event, sizeof event, 0) > 0) {
    const uint16_t type = event.header.nlmsg_type;
    const bool of_route = type == RTM_NEWROUTE || type == RTM_DELROUTE;
    differ = differ || !of_route || event.route.rtm_table == RT_TABLE_LOCAL;
  }
  return differ || errno == ENOBUFS;
}

bool is_loopback(uint32_t address) {
  return ntohl(address) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

settings settings_of(const sdk::IngressTunnel& ingress_tunnel, const sdk::LbEndpoint& bridge) {
  const std::string& cidr = bridge.addresses.at(0);
  const uint32_t gateway = ipv4_address(cidr);
  const uint32_t node = ipv4_address(ingress_tunnel.address);
  return {.scope = scope_number(kIngressScope),
          .node = node,
          // The source address that containers see for clients on this node. It is the node's
          // address, except if a single-node cluster runs on 127.0.0.1: a container would send its
          // replies to itself, so the bridge's address is used.
          .local_source = is_loopback(node) ? gateway : node,
          .bridge_address = gateway,
          .bridge_mask = ipv4_range(cidr).mask(),
          .bridge_index = device_index(bridge.interface),
          .tunnel_index = device_index(ingress_tunnel.device),
          .segment_bytes_max = static_cast<uint32_t>(ingress_tunnel.mtu - kTcpIpHeaderBytes)};
}

}  // namespace

Mesh::Mesh(SharedMaps& maps, Options options)
    : maps_(maps),
      options_(std::move(options)),
      settings_("skep_settings", BPF_MAP_TYPE_ARRAY, 1),
      addresses_("skep_addresses"),
      links_("skep_links", BPF_MAP_TYPE_HASH, kLinksMax),
      programs_(load()),
      address_events_(subscribe_to_addresses()),
      stop_(checked(eventfd(0, EFD_CLOEXEC), "create an eventfd")),
      follower_([this] { follow_addresses(); }) {}

Mesh::~Mesh() {
  eventfd_write(stop_.get(), 1);
  follower_.join();
}

Programs Mesh::load() {
  const std::map<std::string, int> own = {{"settings", settings_.descriptor()},
                                          {"addresses", addresses_.descriptor()},
                                          {"links", links_.descriptor()}};
  try {
    if (options_.conntrack) return Programs(Programs::Object::mesh_conntrack, maps_, own);
  } catch (const sdk::Failure& failure) {
    options_.conntrack = false;
    options_.warn(
        std::string("no access to conntrack, so ports from 32768 up can't be published: ") +
        failure.what());
  }
  return Programs(Programs::Object::mesh, maps_, own);
}

int64_t Mesh::port_max() const {
  return options_.conntrack ? UINT16_MAX : kEphemeralPortMin - 1;
}

void Mesh::attach(const sdk::IngressTunnel& ingress_tunnel, const sdk::LbEndpoint& bridge) {
  const std::scoped_lock lock(mutex_);
  node_ = settings_of(ingress_tunnel, bridge);
  write_number(options_.run_dir / kAttachedFile, 1);
  for (const auto& [name, value] : kLoopbackSwitches) {
    const uint32_t before = number_in(switch_path(name));
    if (before == value) continue;
    write_number(options_.run_dir / name, before);
    write_number(switch_path(name), value);
  }
  if (rules_.empty() || nftables_.list(kTable) != rules_) {
    nftables_.run(table_commands());
    rules_ = nftables_.list(kTable);
  }
  reconcile_devices();
}

void Mesh::detach(const std::filesystem::path& run_dir) {
  if (!std::filesystem::exists(run_dir / kAttachedFile)) return;
  Hooks hooks;
  for (const Device& device : hooks.devices()) hooks.detach(device.index);
  net::Nftables().run(table_removal());
  for (const LoopbackSwitch& one : kLoopbackSwitches) {
    const std::filesystem::path before = run_dir / one.name;
    if (std::filesystem::exists(before)) write_number(switch_path(one.name), number_in(before));
    std::filesystem::remove(before);
  }
  std::filesystem::remove(run_dir / kAttachedFile);
}

// Lists which eBPF program to attach to which network device. The programs that handle replies come
// before "skep_uplink", which takes in requests from outside.
std::vector<Mesh::Placement> Mesh::placements(const std::vector<Device>& devices) const {
  std::vector<Placement> all = {{node_->bridge_index, Direction::ingress, "skep_bridge"},
                                {node_->tunnel_index, Direction::ingress, "skep_tunnel"},
                                {kLoopbackIndex, Direction::egress, "skep_loopback"}};
  for (const Device& device : devices) {
    if (device.subnets.empty() || std::ranges::count(all, device.index, &Placement::device) != 0)
      continue;
    all.push_back({device.index, Direction::ingress, "skep_uplink"});
  }
  return all;
}

void Mesh::reconcile_devices() {
  Hooks hooks;
  const std::vector<Device> devices = hooks.devices();
  wanted_links_.clear();
  Ranges bridges;
  for (const Device& device : devices) {
    if (device.index == node_->tunnel_index) node_->tunnel_port = device.udp_port;
    if (device.index == node_->bridge_index) {
      node_->bridge_mtu = device.mtu;
    } else if (device.drivers_bridge) {
      wanted_links_[device.index] = link_bridge;
      bridges.insert(device.subnets.begin(), device.subnets.end());
    } else if (!device.ethernet) {
      wanted_links_[device.index] = link_bare;
    }
  }
  node_->user_bridges = static_cast<uint32_t>(bridges.size());
  settings_.put(0, *node_);
  Ranges local = local_ranges();
  addresses_.replace(node_owner, local_ranges_, local);
  local_ranges_ = std::move(local);
  addresses_.replace(bridges_owner, bridge_ranges_, bridges);
  bridge_ranges_ = std::move(bridges);
  links_.assign(wanted_links_);
  for (const Placement& one : placements(devices)) {
    try {
      hooks.attach(one.device, one.direction, programs_.descriptor(one.program));
    } catch (const sdk::Failure& failure) {
      if (failure.code() != SKEP_E_NOTFOUND) throw;  // Devices can vanish any time.
    }
  }
}

void Mesh::follow_addresses() {
  std::array<pollfd, 2> sources = {{{stop_.get(), POLLIN}, {address_events_.get(), POLLIN}}};
  while (true) {
    if (poll(sources.data(), sources.size(), -1) < 0) continue;
    if (sources[0].revents != 0) return;
    if (!addresses_may_differ(address_events_.get())) continue;
    try {
      const std::scoped_lock lock(mutex_);
      if (node_) reconcile_devices();
    } catch (const std::exception& error) {
      options_.warn(std::string("published ports may be missing on a new address: ") +
                    error.what());
    }
  }
}

std::vector<std::string> Mesh::drift() {
  const std::scoped_lock lock(mutex_);
  if (!node_) return {"the programs for published ports are not attached"};
  Hooks hooks;
  std::vector<std::string> sentences;
  for (const Placement& one : placements(hooks.devices())) {
    if (hooks.runs(one.device, one.direction, programs_.descriptor(one.program))) continue;
    const std::optional<std::string> name = device_name(one.device);
    sentences.push_back(name ? "device " + *name + " lacks the program " + one.program
                             : std::string("the device of program ") + one.program + " is gone");
  }
  if (!settings_.holds(0, *node_)) sentences.push_back("map skep_settings was changed");
  if (!addresses_.holds(node_owner, local_ranges_) ||
      !addresses_.holds(bridges_owner, bridge_ranges_))
    sentences.push_back("map skep_addresses was changed");
  if (nftables_.list(kTable) != rules_)
    sentences.push_back(std::string("nftables ") + kTable + " is missing or was changed");
  if (links_.entries() != wanted_links_) sentences.push_back("map skep_links was changed");
  for (const auto& [name, value] : kLoopbackSwitches) {
    const uint32_t found = number_in(switch_path(name));
    if (found != value) sentences.push_back(switch_path(name) + " is " + std::to_string(found));
  }
  return sentences;
}

}  // namespace skep::lb_ebpf
