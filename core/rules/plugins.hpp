// The names that drivers may have, and what each node is to run of the cluster's installed plugins
// (core/model/plugins.hpp). Pure; any thread.
//
// The rules: docs/reference/plugins.md
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <string_view>

#include "core/model/objects.hpp"

namespace skep::model {

// The file names of skep's own drivers, without ".so", for is_among().
inline constexpr std::string_view kShippedDrivers =
    "lb-ebpf lb-ipvs net-bridge net-cni net-vxlan runtime-containerd "
    "volume-btrfs volume-csi volume-local volume-rbd volume-rexray";

// The names of DriverKind, in its order, as in the interface "skep.NAME/1".
inline constexpr std::array<std::string_view, 5> kDriverKindNames = {"-", "runtime", "network",
                                                                     "lb", "volume"};

// The kind of a driver with these interfaces. `other` if it has none of the kinds, or several.
DriverKind driver_kind(const std::vector<std::string>& interfaces);
// Whether `name` has 1 to 63 characters of a-z, 0-9 and '-', and doesn't begin with '-'.
bool is_plugin_name(std::string_view name);
// The name under which `network create --driver` knows a plugin by default: "foo" for "net-foo".
std::string network_driver_name(const std::string& plugin);
// The name under which users know a driver of this kind with the id `plugin`.
std::string served_name(DriverKind kind, const std::string& plugin);
// The name of the stored image that carries a plugin's files, without a tag.
std::string plugin_image_name(const std::string& plugin);

// The orders for `node`. It removes each installed plugin that has none.
std::vector<PluginOrder> plugin_orders(const Cluster& cluster, NodeId node);
// Whether `node` may read the stored image with this digest, because one of its orders has it.
bool has_order_with_image(const Cluster& cluster, NodeId node, const std::string& digest);

// The report of the balancer that the node uses, or null. Points into `node`.
const DriverReport* balancer_of(const Node& node);
// Whether that balancer can't exchange the requests of published ports with the shipped ones.
bool has_private_tunnel(const Node& node);
// Whether rolling updates wait for the node, because its balancer's rules are frozen.
bool holds_updates(const Node& node);

}  // namespace skep::model
