// An address event is only a signal: all devices are read again, so a lost event does no harm.
// Files in run_dir record what has to be undone. Each is written before the change that it records.
// SPDX-License-Identifier: Apache-2.0
#include "mesh.hpp"

#include <linux/rtnetlink.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <array>
#include <fstream>

#include "services.hpp"

namespace skep::lb_ebpf {
namespace {

constexpr uint32_t kNodeAddressesMax = 4'096;
constexpr uint32_t kLoopbackIndex = 1;
constexpr int64_t kTcpIpHeaderBytes = 40;
constexpr int64_t kEphemeralPortMin = 32'768;
constexpr const char* kAttachedFile = "mesh-attached";
constexpr std::array kLoopbackSwitches = {"route_localnet", "accept_local"};

std::string switch_path(const char* name) {
  return std::string("/proc/sys/net/ipv4/conf/lo/") + name;
}

bool is_switched_on(const char* name) {
  int value = 0;
  return std::ifstream(switch_path(name)) >> value && value != 0;
}

Descriptor subscribe_to_addresses() {
  Descriptor events(
      checked(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE),
              "open a netlink socket"));
  const sockaddr_nl groups = {.nl_family = AF_NETLINK, .nl_groups = RTMGRP_IPV4_IFADDR};
  checked(bind(events.get(), reinterpret_cast<const sockaddr*>(&groups), sizeof groups),
          "follow the node's addresses");
  return events;
}

bool is_loopback(uint32_t address) {
  return ntohl(address) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

settings settings_of(const sdk::LbFabric& fabric, const sdk::LbEndpoint& bridge) {
  const std::string& cidr = bridge.addresses.at(0);
  const uint32_t gateway = ipv4_address(cidr);
  const int prefix = std::stoi(cidr.substr(cidr.find('/') + 1));
  const uint32_t node = ipv4_address(fabric.address);
  return {.scope = scope_number(kIngressScope),
          .node = node,
          // A single-node cluster may run on 127.0.0.1, which a container would treat as its own
          // address.
          .local_source = is_loopback(node) ? gateway : node,
          .bridge_address = gateway,
          .bridge_mask = htonl(static_cast<uint32_t>(~uint64_t{0} << (32 - prefix))),
          .bridge_index = device_index(bridge.interface),
          .tunnel_index = device_index(fabric.device),
          .segment_bytes_max = static_cast<uint32_t>(fabric.mtu - kTcpIpHeaderBytes)};
}

}  // namespace

Mesh::Mesh(const SharedMaps& maps, Options options)
    : options_(std::move(options)),
      settings_("skep_settings", BPF_MAP_TYPE_ARRAY, 1),
      addresses_("skep_addresses", BPF_MAP_TYPE_HASH, kNodeAddressesMax),
      bare_links_("skep_bare_links", BPF_MAP_TYPE_HASH, kNodeAddressesMax),
      programs_(load(maps)),
      address_events_(subscribe_to_addresses()),
      stop_(checked(eventfd(0, EFD_CLOEXEC), "create an eventfd")),
      follower_([this] { follow_addresses(); }) {}

Mesh::~Mesh() {
  eventfd_write(stop_.get(), 1);
  follower_.join();
}

Programs Mesh::load(const SharedMaps& maps) {
  const std::map<std::string, int> own = {{"settings", settings_.descriptor()},
                                          {"addresses", addresses_.descriptor()},
                                          {"bare_links", bare_links_.descriptor()}};
  try {
    if (options_.conntrack) return Programs(Programs::Object::mesh_conntrack, maps, own);
  } catch (const sdk::Failure& failure) {
    options_.conntrack = false;
    options_.warn(
        std::string("no access to conntrack, so ports from 32768 up can't be published: ") +
        failure.what());
  }
  return Programs(Programs::Object::mesh, maps, own);
}

int64_t Mesh::port_max() const {
  return options_.conntrack ? UINT16_MAX : kEphemeralPortMin - 1;
}

void Mesh::attach(const sdk::LbFabric& fabric, const sdk::LbEndpoint& bridge) {
  const std::scoped_lock lock(mutex_);
  node_ = settings_of(fabric, bridge);
  settings_.put(0, *node_);
  write_number(options_.run_dir / kAttachedFile, 1);
  for (const char* const name : kLoopbackSwitches) {
    if (is_switched_on(name)) continue;
    write_number(options_.run_dir / name, 0);
    write_number(switch_path(name), 1);
  }
  reconcile_devices();
}

void Mesh::detach(const std::filesystem::path& run_dir) {
  if (!std::filesystem::exists(run_dir / kAttachedFile)) return;
  Hooks hooks;
  for (const Device& device : hooks.devices()) hooks.detach(device.index);
  for (const char* const name : kLoopbackSwitches) {
    if (std::filesystem::exists(run_dir / name)) write_number(switch_path(name), 0);
    std::filesystem::remove(run_dir / name);
  }
  std::filesystem::remove(run_dir / kAttachedFile);
}

// The reply path comes first.
std::vector<Mesh::Placement> Mesh::placements(const std::vector<Device>& devices) const {
  std::vector<Placement> all = {{node_->bridge_index, Direction::ingress, "skep_bridge"},
                                {node_->tunnel_index, Direction::ingress, "skep_tunnel"},
                                {kLoopbackIndex, Direction::egress, "skep_loopback"}};
  for (const Device& device : devices) {
    if (device.addresses.empty() || std::ranges::count(all, device.index, &Placement::device) != 0)
      continue;
    all.push_back({device.index, Direction::ingress, "skep_uplink"});
  }
  return all;
}

void Mesh::reconcile_devices() {
  Hooks hooks;
  const std::vector<Device> devices = hooks.devices();
  wanted_addresses_.clear();
  wanted_bare_links_.clear();
  for (const Device& device : devices) {
    for (const uint32_t address : device.addresses) {
      // Only the node itself may connect to its loopback addresses.
      if (!is_loopback(address)) wanted_addresses_[address] = 1;
    }
    if (!device.ethernet) wanted_bare_links_[device.index] = 1;
  }
  addresses_.assign(wanted_addresses_);
  bare_links_.assign(wanted_bare_links_);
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
    while (recv(address_events_.get(), nullptr, 0, MSG_TRUNC) > 0) {
    }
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
  if (addresses_.entries() != wanted_addresses_)
    sentences.push_back("map skep_addresses was changed");
  if (bare_links_.entries() != wanted_bare_links_)
    sentences.push_back("map skep_bare_links was changed");
  for (const char* const name : kLoopbackSwitches) {
    if (!is_switched_on(name)) sentences.push_back(switch_path(name) + " is 0");
  }
  return sentences;
}

}  // namespace skep::lb_ebpf
