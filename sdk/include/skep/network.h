/* skep.network/1: a driver that connects containers.
 *
 * Object keys: the network id and the endpoint id, both chosen by the host. The host creates a
 * container's network namespace; join() adds an interface to it, and leave() removes the
 * interface. Kernel state outlives the host and the driver; restore() adopts it.
 *
 * A driver with the capability {"scope": "local"} serves single-node networks and allocates
 * addresses itself. A "global" driver is given its addresses. Only a global driver has peers_apply and later calls.
 *
 * Optional capabilities: {"several_subnets"?: BOOL, "confinement"?: BOOL, "separation"?: BOOL}. The host sends
 * "more_subnets" only to a driver that has the first, "confined" the second, "internal" and "sealed" the third.
 * A global driver with {"encryption": BOOL} has key, and honours the member of create with that name.
 *
 * Each *_apply moves one numbered set of entries from base_generation to generation, by the rules of apply in
 * skep/lb.h: base 0 is the full set and may come in pages. All have the form
 * {"base_generation": N, "generation": N, "more"?: BOOL, "upsert"?: [ENTRY..], "remove"?: [KEY..]}
 * -> {"generation": N (the one in force now)}. After a restart the kernel's entries stay until a full set comes.
 *
 * Repair: check is read-only. After drift the host repeats create, endpoint_create and join, and
 * sends each set in full with a newer generation. These calls must correct the kernel, and must
 * not disturb state that is already correct.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_NETWORK_H
#define SKEP_NETWORK_H

#include "skep/abi.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SKEP_NETWORK_1 "skep.network/1"
typedef struct skep_network_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* {"network": ID, "name": TEXT, "subnet"?: CIDR, "gateway"?: IP, "mtu"?: N, "options"?: {},
   *  "ingress"?: BOOL, "tunnel"?: {"id": N, "port": N (UDP), "local": IP (this node's)},
   *  "more_subnets"?: [{"subnet": CIDR, "gateway": IP}], "internal"?: BOOL,
   *  "encryption"?: {"address": IP (this node's inner one), "port": N (UDP)}}
   * -> {"handle": ANY, "subnet": CIDR, "gateway": IP, "mtu": N, "device": NAME}.
   * Repeating the request returns the same reply. A global driver is given subnet, gateway and
   * tunnel; repeating the request with a different "local" moves the tunnel there. The ingress
   * network has tunnel id 0 and no endpoints; creating it creates the fabric. With more_subnets, an
   * endpoint's address may be in any subnet, and it reaches the endpoints and virtual IPs of all.
   * The node forwards no packet from or to an internal local network.
   * With encryption, the network's packets go between the nodes' inner addresses, encrypted, to that port. None is sent
   * or accepted in clear from then on, even if the call fails. Peers' nodes and the fabric have inner addresses, which
   * are in 241.0.0.0/16; the driver may also use 241.1.0.0/16. Repeating the request with or without encryption
   * switches the network and may change its MTU; the host then repeats each join. */
  skep_call create;
  /* {"network"} -> {}. SKEP_E_PRECONDITION if the network still has endpoints. Succeeds if it is
   * unknown. Leaves nothing behind. */
  skep_call remove;
  /* {"network", "endpoint": ID, "address"?: CIDR, "mac"?: MAC} -> {"handle": ANY, "address":
   * CIDR, "mac": MAC, "gateway": IP}. Idempotent. If no address is left: SKEP_E_EXHAUSTED,
   * naming the subnet. */
  skep_call endpoint_create;
  /* {"network", "endpoint"} -> {}. Frees the address. Succeeds if the endpoint is unknown. */
  skep_call endpoint_remove;
  /* {"network", "endpoint", "netns": PATH, "interface": "eth0", "default_route"?: BOOL (true), "isolated"?: BOOL,
   *  "confined"?: BOOL, "sealed"?: BOOL, "peers_only"?: BOOL, "router"?: BOOL}
   * -> {"interface": NAME}. The interface is up and has its address; with default_route, that route leads to the
   * gateway. Isolated endpoints of a local network don't reach each other. Idempotent by (endpoint, netns).
   * A confined endpoint of a local network only answers connections that come from or through the node, whatever
   * packets it sends. The host gives it a MAC that begins with 02:43, and it can't send from another MAC or
   * address. A sealed endpoint of a local network sends to the node only, and only from its own MAC and address.
   * With peers_only, an endpoint of an internal local network sends nothing to the node.
   * A driver may keep an isolated endpoint from all others. It should let every endpoint use only its own MAC and
   * address; a router may use any address towards the endpoints of its network. */
  skep_call join;
  /* {"network", "endpoint", "netns"?: PATH} -> {}. Succeeds if the namespace is already gone. */
  skep_call leave;
  /* {"network", "endpoint"?} -> {"drift": [TEXT..]}: one message per difference between the
   * kernel and the requested state. Without an endpoint it covers the whole network: devices,
   * peers, virtual IPs, rules and all joined endpoints. The host calls it every few seconds. An
   * endpoint that is joining or leaving doesn't count as drift. */
  skep_call check;
  /* {} -> {"networks": [{"network", "subnet", "gateway", "device"}], "endpoints": [{"network", "endpoint",
   * "address", "mac"}]}. */
  skep_call list;
  /* With "network". The endpoints on other nodes. ENTRY = {"endpoint": ID (the key), "address": IP, "mac": MAC,
   * "node_address": IP}. An address may pass from a removed entry to an upserted one. 5 s for 1 000 entries. */
  skep_call peers_apply;
  /* The cluster's nodes, including this one. Only they may send into the tunnels. One set for
   * the whole driver. ENTRY = {"node": ID (the key), "address": IP, "tunnels"?: [{"port": N (UDP)}],
   * "public_key"?: TEXT, "inner_address"?: IP}. A node whose key the driver can't read has none.
   * Containers must not reach the tunnels that an entry names, even while this node has no network.
   * The entry of a cluster's node also has "shared_port"?: N. That node takes the fabric's packets on
   * UDP port N too, the one before the fabric's, and may send them there (docs/drivers/tunnel.md).
   * Behind NAT this node's own entry has its local address, as has "local" in create, and "behind_nat"?: BOOL.
   * check covers those rules if it is given the word nodes as the network's id. */
  skep_call nodes_apply;
  /* With "network". Its virtual IPs: the network answers ARP and echo for them, and refuses connections that no
   * balancer handled. ENTRY = {"service": ID (the key), "address": IP}. */
  skep_call vips_apply;
  /* {"network"} -> {"kind", "device": NAME, "address": IP, "mtu": N, "netns"?: PATH (default: the node's)}.
   * The device that carries the network between nodes, for a balancer. Kind "vxlan-external", of the ingress
   * network: it sends any packet of up to mtu bytes from this address, and the sender chooses node and tunnel id.
   * Kind "vxlan-bridged", of an overlay: each endpoint is a veth whose other end is in netns, and a frame that
   * arrives for an endpoint's MAC may be handed to it directly. */
  skep_call fabric;
  /* Capability encryption. {"name": ID} -> {"public_key": TEXT, "obstacle"?: TEXT}. Returns the public half of the
   * node's key: up to 128 letters, digits, +, / and =. The key stays the same, also across reboots, until the name
   * changes; the driver then makes a new one and uses it at once. An obstacle says why the node can't encrypt now, and
   * what to do. The host calls it before it creates an encrypted network, and every few seconds. */
  skep_call key;
  /* {"network": ID, "note": TEXT, "tunnel"?: as in create, with id 0, "encryption"?: as in create, "address"?: IP,
   *  "nodes"?: [ID..]} -> {"answers": [{"node": ID, "mtu"?: N, "note"?: TEXT}]}.
   * Probes up to 256 nodes of nodes_apply through that tunnel, for at most a second, and lists those that answered.
   * An answer has mtu if a packet of an overlay's default MTU was lost: the largest size that is known to pass.
   * The call also sets up a beacon under the id in "network", which answers other nodes' probes. "address" comes with
   * the tunnel; it is this node's, as the others have it for that tunnel. The beacon must answer while host and driver
   * are down. While the driver runs, its answers carry the last note: up to 4096 printable ASCII characters. A third
   * node must not be able to forge an answer. Without a tunnel the call only sets the note, or fails with
   * SKEP_E_NOTFOUND. The beacon's id counts as a network's in check, remove and restore_done; nodes_apply repairs it. */
  skep_call reach;
} skep_network_1;

#ifdef __cplusplus
}
#endif
#endif
