/* skep.lb/1: a driver that spreads connections to virtual IPs and published ports over backends.
 *
 * Object key: the scope, either "ingress" (the node's published ports) or a network's id. A
 * scope's state is level-triggered and numbered: apply moves it from base_generation to
 * generation.
 * - Base 0 means the full state, which replaces the previous one.
 * - Any other base that isn't the driver's current generation is SKEP_E_PRECONDITION, and the
 *   host then sends the full state.
 * - A generation that isn't newer than the current one changes nothing and succeeds.
 * - Within an apply, additions come before removals, unchanged entries are not touched (their
 *   flows survive), and no new flow goes to a removed or draining backend.
 * - A full state may come in pages. Each has base 0 and the same generation, and all but the
 *   last set "more". Until the last page, nothing is removed and the generation is not in force.
 *   A different generation discards the pages. The reply to a page with "more" is {"generation":
 *   0}.
 *
 * Such a request is written Apply<ENTRY>. It has the operation's key, and these fields:
 *   base_generation  int 0..
 *   generation       int 1..
 *   more?            bool
 *   upsert?          [ENTRY]  New or changed entries, each complete.
 *   remove?          [id]     The keys of entries that are gone; unknown ones are ignored.
 * Its reply has one field, "generation": the one now in force.
 *
 * Kernel state outlives the driver and the host; only release removes it. After a restart the
 * host sends the full state and the driver adopts what exists. probe actually exercises the
 * kernel feature. If something is missing, it replies "broken" and names it, so that the host
 * uses the next driver on its list.
 *
 * Repair: check is read-only. After drift the host repeats ingress_tunnel_set and endpoint_attach,
 * and sends the full state with a newer generation. These calls must correct the kernel, and must
 * not disturb state that is already correct.
 *
 * All addresses are IPv4 addresses. A later host sends IPv6 addresses only to a driver that asks
 * for them with a new capability.
 *
 * skep/abi.h explains the notation of the operations.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_LB_H
#define SKEP_LB_H

#include "skep/abi.h"

#ifdef __cplusplus
extern "C" {
#endif

/* The host reserves each published port with a socket. For TCP it doesn't listen. For UDP it has
 * this SO_MARK: a driver that leaves packets to the sockets of the node's processes must not leave
 * them to that one. */
#define SKEP_LB_RESERVED_MARK 0x736b6570

#define SKEP_LB_1 "skep.lb/1"

/* The reply of skep.base/1 capabilities. The host sends a field that needs a capability only to a
 * driver that has it.
 * Object BalancerCapabilities:
 *   ingress?         bool                  Balances the node's published ports.
 *   east_west?       bool                  Balances the virtual IPs of networks.
 *   protocols        [tcp|udp] = tcp       The protocols that it balances.
 *   keep_source?     bool                  Backends see the client's own address.
 *   draining?        bool                  A draining backend keeps its flows.
 *   needs_ingress_tunnel?  bool            Works only over a network that has an ingress tunnel.
 *   max_backends?    int 1..               Maximum backends per service. Default: no limit.
 *   port_addresses?  bool                  apply honours a port's address.
 *   allow_lists?     bool                  apply honours a service's allow.
 *   common_tunnel?   bool                  Exchanges the requests of published ports with other nodes
 *                                          in the format of docs/drivers/tunnel.md. Otherwise its
 *                                          backends in "ingress" are only those of nodes whose
 *                                          balancers lack this capability too.
 *   firewall?        bool                  apply honours a service's heeds_firewall. Since 1.1. */

/* A port of a service.
 * Object LbPort:
 *   protocol   tcp|udp       The transport protocol.
 *   published  port
 *   target     port
 *   address?   ip            In "ingress": the node's only address at which the port answers. The
 *                            host never sends one number with two addresses. Default: all.
 *   except?    [ip]          In "ingress": addresses at which the port takes no new flow, also from
 *                            the node itself. A process of the node has them. */

/* One backend's own target for a port of its service.
 * Object LbTarget:
 *   protocol   tcp|udp       The transport protocol.
 *   published  port
 *   target     int 0..65535  Where the backend listens. With 0 it is draining for that port, but its
 *                            UDP flows may choose again. */

/* A task that serves connections. Its flows survive a change that leaves its target as it was.
 * Object LbBackend:
 *   task           id
 *   address        ip           In "ingress", it is on the bridge of the node at node_address, and
 *                               is meaningful only on that node.
 *   mac?           mac          Its hardware address.
 *   node_address?  ip           The address of the node it runs on.
 *   draining?      bool         It keeps its flows and gets no new ones.
 *   targets?       [LbTarget]   They replace the targets of the service's ports, for this backend
 *                               alone. */

/* A balanced service and its backends.
 * Object LbService:
 *   service        id           The entry's key.
 *   vips?          [ip]         Its virtual IPs in this scope. Default: none, as in ingress.
 *   ports          [LbPort]     The ports to balance. With vips, empty means every port.
 *   backends       [LbBackend]  The service's backends; may be empty.
 *   closed_ports?  [LbPort]     In "ingress": they don't answer on this node, but its backends
 *                               serve them for other nodes. So a driver may refuse another node's
 *                               request unless it is for a local backend's target of a closed port,
 *                               or of a port without an address.
 *   allow?         [cidr]       In "ingress": the IPv4 networks of its only clients. The node that
 *                               a client contacts drops all other packets, also those of flows from
 *                               before the list changed. A process of that node counts with its
 *                               source address, and a container of it as the ingress tunnel's
 *                               address. Default: every client.
 *   heeds_firewall?  bool       In "ingress": a flow from another machine begins only if its first
 *                               packet has passed netfilter's input hook, with the addresses, ports
 *                               and interface that it came with. Every driver gets this field; one
 *                               without the capability firewall ignores it. Since 1.1. */

/* A service that apply could not put in force.
 * Object LbFailedService:
 *   service  id
 *   reason   text  A human-readable cause. */

/* The counters of one service.
 * Object LbServiceStats:
 *   service       id
 *   connections?  int 0..  Flows at this moment. Default: not counted. */

/* A table in which a driver remembers flows.
 * Object LbTableStats:
 *   name       text 1..  What it holds, for people. Scopes that share a table report the same name.
 *   used       int 0..   Its entries at this moment.
 *   capacity?  int 1..   The most entries that it holds. Default: no limit.
 *   evicted?   int 0..   Entries that were dropped for lack of room since the table was made.
 *                        Default: not counted. */

typedef struct skep_lb_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* From now on this endpoint's connections to the scope's virtual IPs are balanced. Idempotent.
   *
   * The node itself is an endpoint of "ingress": without netns, with the interface and address of
   * the bridge that its backends are on. On that bridge, frames from a MAC that begins with 02:43
   * come from a confined endpoint (skep/network.h). A balancer that takes packets before the node's
   * firewall sees them must take only such an endpoint's replies.
   *
   * Request LbEndpoint:
   *   scope       id
   *   endpoint    id
   *   netns?      path     Absolute path of its network namespace. Default: the node's own.
   *   addresses   [cidr]   Its addresses in the scope.
   *   mac?        mac      Its hardware address.
   *   interface?  ifname   The name of its interface in netns.
   *   task?       text     Its name as a backend. In "ingress", that backend would answer a client
   *                        from this network's ranges on the wrong interface.
   *   node_address?  ip    For the node itself: the node_address that its own backends have.
   * Errors:
   *   EXISTS  the endpoint is attached with other arguments
   * [changes scope] [10 s] */
  skep_call endpoint_attach;

  /* Undoes endpoint_attach. An unknown endpoint, or a namespace that is gone, counts as success.
   *
   * Request:
   *   scope     id
   *   endpoint  id
   * [changes scope] [10 s] [removes] */
  skep_call endpoint_detach;

  /* Changes the set of a scope's services. Should take at most 2 s for 1 000 services.
   *
   * Request: Apply<LbService>
   * Detail:
   *   failed  [LbFailedService]  The entries that failed.
   * Errors:
   *   PRECONDITION  base_generation is neither 0 nor the current one: the host sends the full state
   *   INTERNAL      some entries failed, see the detail; the others are applied, but the generation
   *                 does not advance
   * [changes scope] [10 s] */
  skep_call apply;

  /* Ends the flows to a backend at once. Succeeds if the backend is unknown.
   *
   * Request:
   *   scope  id
   *   task   id
   * Reply:
   *   cut    int 0..  How many flows it had.
   * [changes scope] */
  skep_call cut;

  /* Returns the state now in force, read from the data plane. The conformance kit checks a driver
   * through it.
   *
   * Request:
   *   scope       id
   * Reply LbState:
   *   generation  int 0..      The version of the scope's state.
   *   services    [LbService]  All services of the scope.
   * Errors:
   *   NOTFOUND  nothing was ever applied to this scope
   * [reads scope] */
  skep_call dump;

  /* Reports where the scope's tables, hooks and attached endpoints differ from the applied state.
   * The host calls it every few seconds.
   *
   * Request:
   *   scope  id
   * Reply:
   *   drift  [text]  One human-readable message per difference; empty if there is none.
   * [reads scope] */
  skep_call check;

  /* Returns traffic counters. The host calls it when a user asks.
   *
   * Request:
   *   scope     id
   * Reply LbStats:
   *   services  [LbServiceStats]  One entry for each service.
   *   tables?   [LbTableStats]    The tables in which the driver remembers this scope's flows.
   * [reads scope] */
  skep_call stats;

  /* Removes all state of the scope from the kernel; the only call that does.
   *
   * Request:
   *   scope  id
   * [changes scope] [removes] */
  skep_call release;

  /* Describes how packets reach other nodes (capability needs_ingress_tunnel). Called before
   * the scope's first apply, and after a change.
   *
   * Request:
   *   scope   id
   *   ingress_tunnel  IngressTunnel  The reply of skep.network/1 ingress_tunnel.
   * Errors:
   *   PRECONDITION  the driver can't use an ingress tunnel of this kind
   * [changes scope] [10 s] [optional] */
  skep_call ingress_tunnel_set;
} skep_lb_1;

#ifdef __cplusplus
}
#endif
#endif
