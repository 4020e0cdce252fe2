// Derives a node's orders from the cluster's row alone, so that no node's report decides what it gets.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/plugins.hpp"

#include <algorithm>

#include "core/base/text.hpp"
#include "core/rules/system_objects.hpp"

namespace skep::model {

DriverKind driver_kind(const std::vector<std::string>& interfaces) {
  std::vector<DriverKind> kinds;
  for (uint32_t kind = 1; kind < kDriverKindNames.size(); ++kind) {
    if (std::ranges::count(interfaces, "skep." + std::string(kDriverKindNames[kind]) + "/1") > 0)
      kinds.push_back(static_cast<DriverKind>(kind));
  }
  return kinds.size() == 1 ? kinds[0] : DriverKind::other;
}

bool is_plugin_name(std::string_view name) {
  constexpr size_t kNameMax = 63;  // it becomes a folder's name
  return is_alphanumeric(name, "-") && !name.empty() && name.size() <= kNameMax && name[0] != '-' &&
         name == lower_case(name);
}

std::string network_driver_name(const std::string& plugin) {
  return plugin.starts_with("net-") ? plugin.substr(4) : plugin;
}

std::string served_name(DriverKind kind, const std::string& plugin) {
  return kind == DriverKind::network ? network_driver_name(plugin) : plugin;
}

std::string plugin_image_name(const std::string& plugin) {
  return std::string(kSystemPrefix) + "/" + plugin + "-plugin";
}

std::vector<PluginOrder> plugin_orders(const Cluster& cluster, NodeId node) {
  std::vector<PluginOrder> orders;
  for (const InstalledPlugin& plugin : cluster.plugins) {
    const bool has_stopped = !plugin.failure.empty();
    const bool is_reached = plugin.next && !has_stopped && plugin.turn && node <= plugin.turn;
    const bool goes_back = plugin.goes_back && node == plugin.turn;
    PluginOrder order{plugin.name, plugin.kind, is_reached ? plugin.next : plugin.current};
    order.keeps = plugin.next && !is_reached && !goes_back;
    const auto image = std::ranges::find(cluster.images, order.release.image, &StoredImage::digest);
    if (image != cluster.images.end()) order.image = *image;
    if (order.release || order.keeps) orders.push_back(std::move(order));
  }
  return orders;
}

bool has_order_with_image(const Cluster& cluster, NodeId node, const std::string& digest) {
  return std::ranges::any_of(plugin_orders(cluster, node), [&](const PluginOrder& order) {
    return !digest.empty() && order.release.image == digest;
  });
}

const DriverReport* balancer_of(const Node& node) {
  for (const DriverReport& driver : node.description.drivers) {
    if (driver.kind == DriverKind::balancer && driver.in_use) return &driver;
  }
  return nullptr;
}

bool has_private_tunnel(const Node& node) {
  const DriverReport* balancer = balancer_of(node);
  return balancer != nullptr && balancer->private_tunnel;
}

bool holds_updates(const Node& node) {
  return node.description.has_frozen_rules && node.is_ready() && !node.is_drained();
}

}  // namespace skep::model
