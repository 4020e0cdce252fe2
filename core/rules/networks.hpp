// Validation rules for subnets, ports and attachments that don't depend on cluster state.
//
// validate.hpp applies them to whole specs. As there, errors are `invalid` and start with the field
// name. core/allocator decides whether a subnet or a port is free.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

inline constexpr uint16_t kManagerPortDefault = 2377;
inline constexpr size_t kPortsMax = 4096;     // per service: its row and spec fit one log entry
inline constexpr size_t kHostPortsMax = 256;  // per service: each is in every task's status
// The most networks per service. Each adds an interface to every task.
inline constexpr size_t kNetworkAttachmentsMax = 256;
inline constexpr size_t kAliasesMax = 256;  // per attachment: each is sent to the nodes
inline constexpr std::string_view kMtuOption = "com.docker.network.driver.mtu";
// Docker shows an overlay's VXLAN id in this option, and a user may choose it there.
inline constexpr std::string_view kVxlanIdOption = "com.docker.network.driver.overlay.vxlanid_list";
inline constexpr size_t kSubnetsMax = 32;  // per network: each is a route in every task

// The most connections of standalone containers to overlay networks on one node. They are all
// recorded in the stored Node object, which must fit into one raft entry.
inline constexpr size_t kOverlayEndpointsMax = 256;  // per node
// The limit for the total length of one container's DNS names on one network.
inline constexpr size_t kOverlayEndpointNameBytesMax = 1024;

// A node picks a host-mode port from this range if the user gave no number. The range lies below
// the one from which the leader picks ingress ports. It also lies below the kernel's ephemeral
// ports, because some load balancer drivers can't publish those.
inline constexpr uint16_t kHostPortChosenMin = 29000;
inline constexpr uint16_t kHostPortChosenMax = 29999;

// The node-local networks that a service can join. The store has no Network objects for them, so
// their names serve as their ids.
inline constexpr const char* kHostNetwork = "host";
inline constexpr const char* kBridgeNetwork = "bridge";
// The network mode in which a standalone container has only a loopback interface.
inline constexpr const char* kNoNetwork = "none";

// Values for an EnginePlugin's type. A node lists each working network driver as "Network". If a
// driver needs the other nodes' endpoints (NetworkScope::global), the node also lists it as
// "GlobalNetwork". kOverlayDriver is always global, so it gets no second entry.
inline constexpr const char* kNetworkPluginType = "Network";
inline constexpr const char* kGlobalNetworkPluginType = "GlobalNetwork";

// Returns `global` if the node's network driver `driver` is told about other nodes' endpoints (like
// overlay), `swarm` if it isn't (like macvlan), and nullopt if the node lacks the driver.
std::optional<NetworkScope> scope_of_driver(const NodeDescription& node, const std::string& driver);
// Whether `driver` is "bridge" or "overlay". Any other may put containers on the nodes' own LAN.
bool is_default_network_driver(std::string_view driver);

// seen_address() is the address from which the node has connected. advertised_address() is the one
// that the node advertises if it is a manager. Each is unset if there is no such IPv4 address.
Ipv4 seen_address(const Node& node);
Ipv4 advertised_address(const Node& node);
// Where other nodes send the node's tunnel packets (docs/internals/networks.md#tunnels). None if it
// has no IPv4 address.
Ipv4 tunnel_address(const Node& node);
// The node's IPv4 addresses: the one that the managers observe, the advertised one, and the data
// path address. Entries may be equal to each other, or unset.
std::array<Ipv4, 3> known_addresses(const Node& node);
// Whether another machine can have this address: it isn't loopback, multicast or reserved.
bool is_remote_unicast(Ipv4 address);

// Parses an address pool and checks that it can hold subnets with prefix length `subnet_size`.
Result<Cidr> parse_pool(const std::string& text, uint32_t subnet_size);

// The network's subnets in the order of their use, each with its gateway.
std::vector<Subnet> subnets_of(const Network& network);
// Returns `address` with its prefix length if a user may choose it on `network`, and otherwise none.
// It may be outside the IP range, but can't be a gateway or an auxiliary address.
Cidr choosable_address(const Network& network, Ipv4 address);
// The VXLAN id that the options ask for; 0 if none. Errors: invalid.
Result<uint32_t> asked_vxlan_id(const NetworkSpec& spec);

// If `key` looks like a misspelt option of overlay networks, returns the correct name.
std::optional<std::string> intended_option(std::string_view key);

// Checks each subnet with its IP range, gateway and auxiliary addresses, that no two overlap, and
// the MTU.
Status validate_addressing(const NetworkSpec& spec);
// Checks the number of networks, their aliases and their options.
Status validate_network_attachments(const std::vector<NetworkAttachment>& networks);
// Checks that each port is valid, conflicts with no other, and suits the endpoint mode (vip,
// dnsrr).
Status validate_endpoint(const EndpointSpec& endpoint);

// Checks that a service on the host network asks for nothing that needs a namespace of its own.
Status validate_host_network(const ServiceSpec& spec);

// Service label: Makes the service a sidecar of the named service: its tasks run in the network
// namespace of that service's task on their node, and have no networks or ports of their own. It
// needs the role `admin`. In a Compose file, write `network_mode: service:NAME`.
// Example: skep.network-of=vpn
inline constexpr std::string_view kNetworkOfLabel = "skep.network-of";

// Checks the value of kNetworkOfLabel, and that a service with that label has no network settings
// of its own. The named service need not exist. Errors: invalid.
Status validate_sidecar(const ServiceSpec& spec);

// Checks the names under which a standalone container is found on one network.
Status validate_overlay_endpoint_names(const std::vector<std::string>& names);

// Whether the node has a load balancer. A published port reaches only the tasks on nodes that do.
bool has_balancer(const Node& node);

// Whether `name` is kHostNetwork or kBridgeNetwork.
bool is_node_network(std::string_view name);
// Fails with `denied` if `name` is Docker's predefined network "none", which services can't use.
Status refuse_local_network(std::string_view name);
// Whether the spec joins `node_network`, such as kHostNetwork or kBridgeNetwork.
bool joins(const TaskSpec& spec, std::string_view node_network);
// Returns the ids of the spec's networks in order, leaving out the node-local networks "host" and
// "bridge". `spec` must come from the store, where networks are referred to by id.
std::vector<NetworkId> overlays_of(const TaskSpec& spec);
// The overlays without which a task can't run: all of its spec, or none if the task reloads.
std::vector<NetworkId> required_overlays_of(const TaskSpec& spec);

// The ports of the spec that all nodes publish, in order.
std::vector<PortConfig> ingress_ports_of(const ServiceSpec& spec);
// Computes TaskSpec::host_ports. The ports are sorted and unnamed, so that reordering or renaming
// them replaces no task. The host network has no NAT, so there `published` equals `target`.
std::vector<PortConfig> host_ports_of(const ServiceSpec& spec);

// The id of the network that a stored attachment refers to; none for "host" and "bridge".
NetworkId network_of(const NetworkAttachment& attachment);
// Whether the task has exactly one address on each overlay of `spec`, and has every fixed address
// that `spec` asks for.
bool has_addresses_for(const Task& task, const TaskSpec& spec);
// Returns the entry of `addresses` that is on `network`, or null if there is none.
const NetworkAddress* address_on(const std::vector<NetworkAddress>& addresses, NetworkId network);

// The rules: docs/reference/networks.md#ports-on-one-address
//
// Service label: Binds host-mode ports to one address of the node. Each entry names a published
// port; 0 stands for the ports whose number the node chooses. An entry that matches no host-mode
// port is an error, so a renumbered port never opens on all addresses by accident.
// Example: skep.publish.address=127.0.0.1:5432/tcp,10.0.0.5:53/udp
inline constexpr std::string_view kAddressLabel = "skep.publish.address";

// The service's host-mode ports, each with the address that kAddressLabel binds it to, if any.
// Errors: invalid.
Result<std::vector<PortConfig>> addressed_host_ports(const ServiceSpec& spec);

}  // namespace skep::model
