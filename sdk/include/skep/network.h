/* skep.network/1: a driver that connects containers.
 *
 * Object keys: the network id and the endpoint id, both chosen by the host. The host creates a
 * container's network namespace; join() adds an interface to it, and leave() removes the
 * interface. Kernel state outlives the host and the driver; restore() adopts it.
 *
 * A driver with the capability {"scope": "local"} knows only its own node. It serves networks of
 * two scopes. A local network exists on one node, and the driver chooses the addresses that the
 * host leaves open. A swarm network has the same id and subnet on each node, and the managers
 * choose all addresses. A "global" driver is also told about the other nodes and their endpoints,
 * by peers_apply and the later calls.
 *
 * Each *_apply moves one numbered set of entries from base_generation to generation, by the rules
 * of apply in skep/lb.h: base 0 is the full set and may come in pages. After a restart the kernel's
 * entries stay until a full set comes.
 *
 * Repair: check is read-only. After drift the host repeats create, endpoint_create and join, and
 * sends each set in full with a newer generation. These calls must correct the kernel, and must
 * not disturb state that is already correct.
 *
 * skep/abi.h explains the notation of the operations.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_NETWORK_H
#define SKEP_NETWORK_H

#include "skep/abi.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SKEP_NETWORK_1 "skep.network/1"

/* The reply of skep.base/1 capabilities. The host sends a field that needs a capability only to a
 * driver that has it.
 * Object NetworkCapabilities:
 *   scope?            local|global = local  See the top of this file.
 *   gateway?          bool                  Its networks lead to the outside. A container's first
 *                                           such network gets the default route, which otherwise
 *                                           stays with the node's bridge.
 *   several_subnets?  bool                  create honours more_subnets.
 *   confinement?      bool                  join honours confined.
 *   encryption?       bool                  The driver has key, and create honours encryption.
 *   separation?       bool                  create honours internal, and join honours sealed. */

/* The tunnel that carries a global network between nodes.
 * Object Tunnel:
 *   id     int 0..16777215  Unique in the cluster; 0 for the ingress network.
 *   port   port             UDP; the same on every node.
 *   local  ipv4             This node's address; behind NAT, its local one. Repeating the call with
 *                           another address moves the tunnel there. */

/* How an encrypted network's packets travel: between the nodes' inner addresses. Peers' nodes and
 * the ingress tunnel have inner addresses, which are in 241.0.0.0/16; the driver may also use
 * 241.1.0.0/16.
 * Object Encryption:
 *   address  ipv4  This node's inner address.
 *   port     port  UDP, of the encrypted packets; the same on every node. */

/* A further subnet of a network.
 * Object NetworkSubnet:
 *   subnet   cidr
 *   gateway  ipv4 */

/* A network in the reply of list.
 * Object ListedNetwork:
 *   network  id
 *   subnet   cidr
 *   gateway  ip
 *   device   ifname */

/* An endpoint in the reply of list.
 * Object ListedEndpoint:
 *   network   id
 *   endpoint  id
 *   address   cidr
 *   mac       mac */

/* An endpoint on another node.
 * Object Peer:
 *   endpoint      id    The entry's key.
 *   address       ipv4
 *   mac           mac
 *   node_address  ipv4  The address of its node. */

/* A node of the cluster.
 * Object ClusterNode:
 *   node            id                The entry's key.
 *   address         ipv4              Behind NAT, this node's own entry has its local address.
 *   tunnel_ports?   [port]            The UDP ports of its tunnels. Containers must not reach them,
 *                                     even while this node has no network. Default: those of this
 *                                     node's networks.
 *   shared_port?    int 1..65534 = 0  It also takes the ingress tunnel's packets on this UDP port,
 *                                     the one before the tunnel's own, and may send them there
 *                                     (docs/drivers/tunnel.md). The same in all entries that have
 *                                     it.
 *   public_key?     text              From that node's call of key. Without a key that the driver
 *                                     can read, the node can't encrypt.
 *   inner_address?  ipv4              Its address in encrypted networks. Default: it can't encrypt.
 *   behind_nat?     bool              In this node's own entry: the others may reach it only while
 *                                     it keeps sending. */

/* A service's address in a network.
 * Object VirtualIp:
 *   service  id    The entry's key.
 *   address  ipv4 */

/* A node that answered a probe.
 * Object Reached:
 *   node   id
 *   mtu?   mtu = 0              Set if a packet of an overlay's default MTU was lost: the largest
 *                               size that is known to pass.
 *   note?  text 0..4096 = null  That node's last note. */

/* A port of the node.
 * Object NodePort:
 *   protocol  tcp|udp  The transport protocol.
 *   port      port */

/* A port that the node's firewall closes.
 * Object ClosedPort:
 *   protocol  tcp|udp   The transport protocol.
 *   port      port
 *   command   text 1..  Opens the port, if root runs it in a shell on the node.
 *   partly?   bool      Rules that don't name the port admit some addresses or interfaces. */

typedef struct skep_network_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* Creates a network on this node. Repeating the request returns the same reply. A global driver
   * is always given subnet, gateway and tunnel.
   *
   * Request CreateNetwork:
   *   network        id
   *   name           text 1..         The name that users know.
   *   subnet?        cidr             Default: the driver chooses.
   *   gateway?       ip               Default: the driver chooses.
   *   mtu?           mtu = 0          Default: the driver chooses.
   *   options?       map              The user's driver-specific --opt values.
   *   ingress?       bool             The ingress network: it has no endpoints, and creating it
   *                                   creates the ingress tunnel.
   *   tunnel?        Tunnel
   *   more_subnets?  [NetworkSubnet]  An endpoint's address may be in any subnet, and it reaches
   *                                   the endpoints and virtual IPs of all.
   *   internal?      bool             The node forwards no packet from or to this local network.
   *   encryption?    Encryption       No packet is sent or accepted in clear from now on, even if
   *                                   the call fails. Repeating the request with or without this
   *                                   field switches the network and may change its MTU; the host
   *                                   then repeats each join.
   *   driver?        text             The name after `network create -d`. The node's configuration
   *                                   may give one plugin several names.
   * Reply CreatedNetwork:
   *   handle         json             The host stores it and passes it to restore. Include a
   *                                   version number.
   *   subnet         cidr
   *   gateway        ip
   *   mtu            mtu
   *   device         ifname
   * Errors:
   *   EXISTS   the id exists with other arguments
   *   INVALID  a bad value; the message names the field
   * [changes network] [10 s] */
  skep_call create;

  /* Removes a network, and leaves nothing behind.
   *
   * Request:
   *   network  id
   * Errors:
   *   PRECONDITION  it has endpoints
   * [changes network] [10 s] [removes] */
  skep_call remove;

  /* Reserves an address for a container. Idempotent.
   *
   * Request CreateEndpoint:
   *   network   id
   *   endpoint  id
   *   address?  cidr  Default: the driver chooses.
   *   mac?      mac   Default: the driver chooses.
   * Reply CreatedEndpoint:
   *   handle    json  The host stores it and passes it to restore.
   *   address   cidr
   *   mac       mac
   *   gateway   ip
   * Errors:
   *   NOTFOUND   there is no such network
   *   EXISTS     the endpoint exists with other arguments
   *   EXHAUSTED  no address is left; the message names the subnet
   * [changes endpoint] [10 s] */
  skep_call endpoint_create;

  /* Frees an endpoint's address.
   *
   * Request:
   *   network   id
   *   endpoint  id
   * [changes endpoint] [10 s] [removes] */
  skep_call endpoint_remove;

  /* Puts an interface into a network namespace: up, and with its address. Idempotent by endpoint
   * and namespace. A driver should let every endpoint use only its own MAC and address.
   *
   * Request JoinEndpoint:
   *   network         id
   *   endpoint        id
   *   netns           path           The network namespace, which the host has created.
   *   interface       ifname = eth0  The wanted name.
   *   default_route?  bool = true    The namespace's default route leads to this network's gateway.
   *                                  If false, a network that leads to the outside should still
   *                                  carry the packets that have the endpoint's source address.
   *   isolated?       bool           On a local network: it doesn't reach other isolated endpoints.
   *                                  The driver may keep it from all endpoints.
   *   confined?       bool           On a local network: it only answers connections that come from
   *                                  or through the node, whatever packets it sends. The host gives
   *                                  it a MAC that begins with 02:43, and it can't send from
   *                                  another MAC or address.
   *   sealed?         bool           On a local network: it sends to the node only, and only from
   *                                  its own MAC and address. Only with the capability separation.
   *   router?         bool           A driver that checks an endpoint's addresses lets this one
   *                                  send from, and receive for, any address within its network.
   *   peers_only?     bool           On an internal local network: it sends to that network's
   *                                  endpoints only, and not to the node.
   *   no_metadata?    bool           On a local network: of a cloud's metadata service, it reaches
   *                                  only DNS. Since 1.1; an earlier driver ignores it.
   * Reply:
   *   interface       ifname         Its name in the namespace.
   * Errors:
   *   NOTFOUND      there is no such network or endpoint
   *   PRECONDITION  the namespace doesn't exist, or the endpoint is in another one
   *   BUSY          another machine still uses the address
   * [changes endpoint] [10 s] */
  skep_call join;

  /* Undoes join. A namespace that is gone already counts as success.
   *
   * Request:
   *   network   id
   *   endpoint  id
   *   netns?    path  Default: the namespace of join.
   * [changes endpoint] [10 s] [removes] */
  skep_call leave;

  /* Reports where the kernel differs from the requested state. The host calls it every few seconds.
   * An endpoint that is joining or leaving doesn't count as drift.
   *
   * Request:
   *   network    id      The word "nodes" stands for the rules of nodes_apply.
   *   endpoint?  id      Default: the whole network, with its devices, peers, virtual IPs, rules
   *                      and all joined endpoints.
   * Reply:
   *   drift      [text]  One human-readable message per difference; empty if there is none.
   * Errors:
   *   NOTFOUND  there is no such network or endpoint
   * [reads network] [10 s] */
  skep_call check;

  /* Lists all networks and endpoints of this driver on this node.
   *
   * Reply NetworkList:
   *   networks   [ListedNetwork]   In an order chosen by the driver.
   *   endpoints  [ListedEndpoint]  In an order chosen by the driver.
   * [reads] [10 s] */
  skep_call list;

  /* Changes the set of a network's endpoints on other nodes. An address may pass from a removed
   * entry to an upserted one. Should take at most 5 s for 1 000 entries.
   *
   * Request: Apply<Peer>
   * Errors:
   *   NOTFOUND      there is no such network
   *   PRECONDITION  base_generation is neither 0 nor the current one: the host sends the full set
   * [changes network] [10 s] [optional] */
  skep_call peers_apply;

  /* Changes the set of the cluster's nodes, which includes this one. Only they may send into the
   * tunnels. There is one set for the whole driver.
   *
   * Request: Apply<ClusterNode>
   * Errors:
   *   PRECONDITION  base_generation is neither 0 nor the current one: the host sends the full set
   * [changes] [10 s] [optional] */
  skep_call nodes_apply;

  /* Changes the set of a network's virtual IPs. The network answers ARP and echo for them, and
   * refuses connections that no balancer handled.
   *
   * Request: Apply<VirtualIp>
   * Errors:
   *   NOTFOUND      there is no such network
   *   PRECONDITION  base_generation is neither 0 nor the current one: the host sends the full set
   * [changes network] [10 s] [optional] */
  skep_call vips_apply;

  /* Describes the device that carries a network between nodes. The host passes the reply on to the
   * balancer, unread.
   *
   * Request:
   *   network  id
   * Reply IngressTunnel:
   *   kind     text 1..  "vxlan-external", of the ingress network: the device sends any packet of
   *                      up to mtu bytes from this address, and the sender chooses node and tunnel
   *                      id. "vxlan-bridged", of an overlay: each endpoint is a veth whose other
   *                      end is in netns, and a frame that arrives for an endpoint's MAC may be
   *                      handed to it directly.
   *   device   ifname    The device's name.
   *   address  ip        This node's end of the tunnels.
   *   mtu      mtu       Size in bytes of the largest packet that it carries.
   *   netns?   text      Path of the device's network namespace. Default: the node's.
   * Errors:
   *   NOTFOUND  there is no such network
   * [reads network] [10 s] [optional] */
  skep_call ingress_tunnel;

  /* Returns the public half of the node's key; for the capability "encryption". The host calls it
   * before it creates an encrypted network, and every few seconds.
   *
   * Request:
   *   name        id      The key stays the same, also across reboots, until the name changes. The
   *                       driver then makes a new key and uses it at once.
   * Reply NodeKey:
   *   public_key         base64  For the other nodes' nodes_apply.
   *   encryption_error?  text    Why the node can't encrypt now, and what to do. Default: it can.
   * [changes] [10 s] [optional] */
  skep_call key;

  /* Probes other nodes through a tunnel, for at most a second. Also sets up a probe namespace,
   * which must answer other nodes' probes even while host and driver are down. A third node must
   * not be able to forge an answer.
   *
   * Request Reach:
   *   network      id            The probe namespace's id. It counts as a network's in check,
   *                              remove and restore_done; nodes_apply repairs the namespace.
   *   note         text 0..4096  Printable ASCII. While the driver runs, its answers carry the last
   *                              note.
   *   tunnel?      Tunnel        Has the id 0. Without it, the call only sets the note.
   *   encryption?  Encryption
   *   address?     ipv4          Required with tunnel: this node's address, as the others have it
   *                              for that tunnel.
   *   nodes?       [id] 0..256   The nodes to probe, by their keys in nodes_apply.
   * Reply:
   *   answers      [Reached]     One for each node that answered.
   * Errors:
   *   NOTFOUND  the request has no tunnel, and there is no such probe namespace
   * [changes network] [10 s] [optional] */
  skep_call reach;

  /* Tells which ports the node's own firewall closes to other machines. The host asks the driver of
   * the node's bridge. A port about which the driver is unsure counts as open. Since 1.1.
   *
   * Request:
   *   network  id                     The node's bridge.
   *   ports    [NodePort] 0..1024     The ports to check.
   * Reply:
   *   closed   [ClosedPort]           Those of the ports that are closed.
   * [reads network] [10 s] [optional] */
  skep_call firewall_check;
} skep_network_1;

#ifdef __cplusplus
}
#endif
#endif
