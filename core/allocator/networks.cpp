// Subnets in the pools are numbered by their address without the host bits.
// SPDX-License-Identifier: Apache-2.0
#include "core/allocator/networks.hpp"

#include <algorithm>

#include "core/model/networks.hpp"

namespace skep::allocator {
namespace {

using model::Cidr;

// Wider routes count as the default route: VPNs install 0.0.0.0/1 and 128.0.0.0/1.
constexpr uint8_t kRoutePrefixMin = 8;

// Addresses that a new subnet must avoid.
struct UsedRange {
  Cidr range;
  std::string user;  // "network backend"
  bool is_route = false;
};

std::vector<UsedRange> used_ranges(const store::View& view) {
  std::vector<UsedRange> used;
  view.each_network([&](const store::Row<model::Network>& network) {
    if (network->subnet) used.push_back({network->subnet, "network " + network->spec.name});
  });
  view.each_node([&](const store::Row<model::Node>& node) {
    const std::string& name = node->description.hostname;
    for (const Cidr route : node->description.routes) {
      if (route.prefix < kRoutePrefixMin) continue;
      used.push_back({.range = route, .user = "a route of node " + name, .is_route = true});
    }
    if (const auto address = model::Ipv4::parse(node->status.address)) {
      used.push_back({{*address, 32}, "the address of node " + name});
    }
  });
  return used;
}

// Older versions stored pools unchecked. An invalid pool has no subnets.
std::vector<Cidr> pools_of(const model::Cluster& cluster) {
  std::vector<Cidr> pools;
  for (const std::string& text : cluster.address_pools) {
    if (const auto pool = model::parse_pool(text, cluster.subnet_size)) pools.push_back(*pool);
  }
  return pools;
}

std::optional<Cidr> next_subnet(const model::Cluster& cluster, const std::vector<UsedRange>& used) {
  const std::vector<Cidr> pools = pools_of(cluster);
  if (pools.empty()) return std::nullopt;
  const uint32_t host_bits = 32 - cluster.subnet_size;
  const auto number = [&](model::Ipv4 address) { return address.bits >> host_bits; };
  NumberPool free;
  for (const Cidr pool : pools) free.add(number(pool.first()), number(pool.last()));
  for (const UsedRange& one : used)
    free.remove(number(one.range.first()), number(one.range.last()));
  const std::optional<uint32_t> next = free.next_after(
      cluster.last_subnet ? number(cluster.last_subnet) : number(pools.front().first()) - 1);
  if (!next) return std::nullopt;
  return Cidr{{*next << host_bits}, static_cast<uint8_t>(cluster.subnet_size)};
}

Result<Cidr> choose_subnet(const store::View& view, const model::Cluster& cluster) {
  std::vector<UsedRange> used = used_ranges(view);
  if (const auto subnet = next_subnet(cluster, used)) return *subnet;
  for (const Cidr pool : pools_of(cluster)) {
    std::erase_if(used, [&](const UsedRange& one) {
      return one.is_route && one.range.overlaps(pool) && one.range.prefix <= pool.prefix;
    });
  }
  if (const auto subnet = next_subnet(cluster, used)) return *subnet;
  return fail(ErrorKind::exhausted,
              "no subnet left in the cluster's address pools; remove a network or give a subnet");
}

Status subnet_is_free(const store::View& view, Cidr subnet) {
  for (const UsedRange& one : used_ranges(view)) {
    if (!one.range.overlaps(subnet)) continue;
    return fail(ErrorKind::invalid,
                "subnet " + subnet.str() + " overlaps " + one.user + " (" + one.range.str() + ")");
  }
  return {};
}

uint32_t next_vxlan_id(const store::View& view, uint32_t last) {
  NumberPool free;
  free.add(kVxlanIdMin, kVxlanIdMax);
  view.each_network([&](const store::Row<model::Network>& row) { free.remove(row->vxlan_id); });
  SKEP_ASSERT(!free.empty(), "a store never holds 16 million networks");
  return *free.next_after(last);
}

}  // namespace

Status allocate_network(store::Draft& draft, model::Network& network) {
  model::Cluster cluster = *draft.cluster();
  if (network.spec.subnet) {
    SKEP_TRY(subnet_is_free(draft, network.spec.subnet));
    network.subnet = network.spec.subnet;
  } else {
    SKEP_TRY_ASSIGN(network.subnet, choose_subnet(draft, cluster));
    cluster.last_subnet = network.subnet.address;
  }
  network.gateway = network.spec.gateway;
  if (!network.gateway) network.gateway = {network.subnet.address.bits + 1};
  if (host_addresses(network).empty()) {
    return fail(ErrorKind::invalid,
                "IP range " + network.spec.ip_range.str() + " has no address for a task");
  }
  network.vxlan_id = cluster.last_vxlan_id = next_vxlan_id(draft, cluster.last_vxlan_id);
  draft.put(std::move(cluster));
  return {};
}

void allocate_ingress(store::Draft& draft, model::Network& ingress) {
  model::Cluster cluster = *draft.cluster();
  const std::optional<Cidr> first = next_subnet(cluster, {});
  SKEP_ASSERT(first.has_value(), "the pools of a new cluster were validated");
  ingress.subnet = choose_subnet(draft, cluster).value_or(*first);
  ingress.gateway = {ingress.subnet.address.bits + 1};
  cluster.last_subnet = ingress.subnet.address;
  draft.put(std::move(cluster));
}

NumberPool host_addresses(const model::Network& network) {
  const Cidr range = network.spec.ip_range ? network.spec.ip_range : network.subnet;
  NumberPool hosts;
  hosts.add(range.first().bits, range.last().bits);
  for (const model::Ipv4 reserved :
       {network.subnet.first(), network.subnet.last(), network.gateway}) {
    hosts.remove(reserved.bits);
  }
  return hosts;
}

}  // namespace skep::allocator
