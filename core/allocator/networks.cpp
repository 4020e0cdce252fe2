// Allocates subnets, VXLAN ids and IP addresses for networks. To find a free subnet, it represents
// each subnet as an integer: its address with the host bits shifted out.
// SPDX-License-Identifier: Apache-2.0
#include "core/allocator/networks.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/rules/network_attachments.hpp"
#include "core/rules/networks.hpp"

namespace skep::allocator {
namespace {

using model::Cidr;

// New subnets avoid the nodes' routes, except routes with a prefix shorter than this. Those are
// default routes in effect: VPNs, for example, install 0.0.0.0/1 and 128.0.0.0/1.
constexpr uint8_t kRoutePrefixMin = 8;
// A cloud's node often has a route only to its own subnet. It reaches the rest of its private
// network, and a managed database there, by the default route. Such a network is usually this large.
constexpr uint8_t kSitePrefix = 16;

// Addresses that a new subnet must avoid.
struct UsedRange {
  Cidr range;
  std::string user;  // "network backend"
  bool is_route = false;
  bool is_workers_route = false;  // a worker may lie, so this range never causes a refusal
};

std::vector<UsedRange> ranges_of_networks(const store::View& view) {
  std::vector<UsedRange> used;
  view.each_network([&](const store::Row<model::Network>& network) {
    const std::string user = "network " + network->spec.name;
    if (network->subnet) used.push_back({network->subnet, user});
    for (const model::Subnet& one : network->spec.more_subnets) used.push_back({one.subnet, user});
  });
  return used;
}

std::vector<UsedRange> used_ranges(const store::View& view) {
  std::vector<UsedRange> used = ranges_of_networks(view);
  view.each_node([&](const store::Row<model::Node>& node) {
    const std::string& name = node->description.hostname;
    for (const Cidr route : node->description.routes) {
      if (route.prefix < kRoutePrefixMin) continue;
      used.push_back({.range = route,
                      .user = "a route of node " + name,
                      .is_route = true,
                      .is_workers_route = node->role == model::NodeRole::worker});
    }
    if (const auto address = model::Ipv4::parse(node->status.address)) {
      used.push_back({{*address, 32}, "the address of node " + name});
    }
  });
  return used;
}

// Parses the cluster's address pools, and skips invalid ones.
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
  std::vector<UsedRange> used = used_ranges(view), widened = used;
  for (UsedRange& one : widened) {
    if (one.is_route) one.range.prefix = std::min(one.range.prefix, kSitePrefix);
  }
  if (const auto subnet = next_subnet(cluster, widened)) return *subnet;
  if (const auto subnet = next_subnet(cluster, used)) return *subnet;
  for (const Cidr pool : pools_of(cluster)) {
    std::erase_if(used, [&](const UsedRange& one) {
      return one.is_route && one.range.overlaps(pool) && one.range.prefix <= pool.prefix;
    });
  }
  if (const auto subnet = next_subnet(cluster, used)) return *subnet;
  std::erase_if(used, [](const UsedRange& one) { return one.is_workers_route; });
  if (const auto subnet = next_subnet(cluster, used)) return *subnet;
  return fail(ErrorKind::exhausted,
              "no subnet left in the cluster's address pools; remove a network or give a subnet");
}

Status subnet_is_free(const std::vector<UsedRange>& used, Cidr subnet) {
  for (const UsedRange& one : used) {
    if (one.is_workers_route || !one.range.overlaps(subnet)) continue;
    return fail(ErrorKind::invalid, "subnet " + subnet.str() + " overlaps " + one.user + " (" +
                                        one.range.str() + "); choose another subnet");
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

Status allocate_vxlan_id(const store::View& view, model::Cluster& cluster,
                         model::Network& network) {
  SKEP_TRY_ASSIGN(network.vxlan_id, model::asked_vxlan_id(network.spec));
  if (network.vxlan_id == 0) {
    if (!network.ingress)
      network.vxlan_id = cluster.last_vxlan_id = next_vxlan_id(view, cluster.last_vxlan_id);
    return {};
  }
  if (network.ingress) return fail(ErrorKind::invalid, "the ingress network has no VXLAN id");
  std::string user;
  view.each_network([&](const store::Row<model::Network>& row) {
    if (row->vxlan_id == network.vxlan_id) user = row->spec.name;
  });
  if (user.empty()) return {};
  return fail(ErrorKind::invalid,
              fmt::format("VXLAN id {} is in use by network {}; choose another id",
                          network.vxlan_id, user));
}

void add_hosts(const model::Subnet& one, NumberPool& hosts) {
  const Cidr range = one.ip_range ? one.ip_range : one.subnet;
  hosts.add(range.first().bits, range.last().bits);
  for (const model::Ipv4 reserved : {one.subnet.first(), one.subnet.last(), one.gateway})
    hosts.remove(reserved.bits);
  for (const auto& [name, text] : one.auxiliary) {
    if (const auto address = model::Ipv4::parse(text)) hosts.remove(address->bits);
  }
}

}  // namespace

Status allocate_network(store::Draft& draft, model::Network& network) {
  model::Cluster cluster = *draft.cluster();
  const bool global = network.scope == model::NetworkScope::global;
  if (network.spec.subnet) {
    const std::vector<UsedRange> used = global ? used_ranges(draft) : ranges_of_networks(draft);
    SKEP_TRY(subnet_is_free(used, network.spec.subnet));
    for (const model::Subnet& one : network.spec.more_subnets)
      SKEP_TRY(subnet_is_free(used, one.subnet));
    network.subnet = network.spec.subnet;
  } else {
    SKEP_TRY_ASSIGN(network.subnet, choose_subnet(draft, cluster));
    cluster.last_subnet = network.subnet.address;
  }
  network.gateway = network.spec.gateway;
  if (!network.gateway) network.gateway = {network.subnet.address.bits + 1};
  for (const model::Subnet& one : model::subnets_of(network)) {
    NumberPool hosts;
    add_hosts(one, hosts);
    if (!hosts.empty()) continue;
    return fail(ErrorKind::invalid,
                (one.ip_range ? "IP range " + one.ip_range.str() : "subnet " + one.subnet.str()) +
                    " has no address for a task");
  }
  if (global) SKEP_TRY(allocate_vxlan_id(draft, cluster, network));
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
  NumberPool hosts;
  for (const model::Subnet& one : model::subnets_of(network)) add_hosts(one, hosts);
  return hosts;
}

Cidr next_host(const model::Network& network, const NumberPool& free, model::Ipv4 last) {
  SKEP_ASSERT(!free.empty(), "the caller has checked for a free address");
  const auto next_in = [&](Cidr subnet) {
    if (subnet.contains(last)) {
      const model::Ipv4 next{*free.next_after(last.bits)};
      if (next > last && subnet.contains(next)) return Cidr{next, subnet.prefix};
    }
    const model::Ipv4 lowest{*free.next_after(subnet.first().bits)};
    return subnet.contains(lowest) ? Cidr{lowest, subnet.prefix} : Cidr{};
  };
  Cidr host = next_in(network.subnet);
  for (const model::Subnet& one : network.spec.more_subnets) {
    if (!host) host = next_in(one.subnet);
  }
  SKEP_ASSERT(static_cast<bool>(host), "every free address is in a subnet of its network");
  return host;
}

Status check_fixed_addresses(const store::View& view, const model::ServiceSpec& spec) {
  for (const model::NetworkAttachment& attachment : spec.task.networks) {
    const model::Ipv4 address = attachment.address;
    if (!address) continue;
    const store::Row<model::Network> network = view.network(model::network_of(attachment));
    const auto refused = [&](ErrorKind kind, const std::string& why) {
      return fail(kind, "network " + network->spec.name + ": " + why);
    };
    if (network->scope != model::NetworkScope::swarm)
      return refused(ErrorKind::invalid,
                     "its driver has no fixed addresses for services; use the service's name");
    if (!model::choosable_address(*network, address)) {
      return refused(ErrorKind::invalid,
                     address.str() +
                         " is reserved or outside the subnet; choose another address in " +
                         network->subnet.str());
    }
    const auto node = view.first<model::Node>([&](const model::Node& one) {
      return std::ranges::count(model::known_addresses(one), address) > 0;
    });
    if (node) {
      return refused(ErrorKind::conflict, address.str() + " belongs to node " +
                                              node->description.hostname +
                                              "; choose another address");
    }
    for (const char* option : {model::kAddressOption, model::kMacOption}) {
      const std::string value = model::label_value(attachment.options, option);
      for (const auto& owner :
           view.tagged<model::Service>(store::fixed_address_tag(attachment.target, value))) {
        if (owner->name == spec.name) continue;
        return refused(ErrorKind::conflict,
                       value + " belongs to service " + owner->name + "; choose another address");
      }
    }
  }
  return {};
}

store::Row<model::Network> ingress_network(const store::View& view) {
  const auto found = view.tagged<model::Network>(store::kIngressTag);
  return found.empty() ? nullptr : found.front();
}

}  // namespace skep::allocator
