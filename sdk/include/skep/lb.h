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
 * Kernel state outlives the driver and the host; only release removes it. After a restart the
 * host sends the full state and the driver adopts what exists. probe actually exercises the
 * kernel feature. If something is missing, it replies "broken" and names it, so that the host
 * uses the next driver on its list.
 *
 * Repair: check is read-only. After drift the host repeats fabric_set and endpoint_attach, and
 * sends the full state with a newer generation. These calls must correct the kernel, and must
 * not disturb state that is already correct.
 *
 * Capabilities: {"ingress"?: BOOL, "east_west"?: BOOL, "protocols": ["tcp"|"udp"|"sctp"..], "ipv6"?: BOOL,
 * "weights"?: BOOL, "affinity"?: BOOL, "keep_source"?: BOOL, "draining"?: BOOL,
 * "needs_fabric"?: BOOL, "port_addresses"?: BOOL, "allow_lists"?: BOOL, "max_backends"?: N}.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_LB_H
#define SKEP_LB_H

#include "skep/abi.h"

#ifdef __cplusplus
extern "C" {
#endif

/* The host reserves each published port with a socket. For TCP it doesn't listen. For UDP it has this SO_MARK: a
 * driver that leaves packets to the sockets of the node's processes must not leave them to that one. */
#define SKEP_LB_RESERVED_MARK 0x736b6570

#define SKEP_LB_1 "skep.lb/1"
typedef struct skep_lb_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* {"scope", "endpoint": ID, "netns"?: PATH, "cgroup"?: PATH, "ifindex"?: N (host side), "addresses": [CIDR..],
   * "mac"?: MAC, "interface"?: NAME (in netns), "task"?: ID} -> {}. From now on this endpoint's connections to the
   * scope's virtual IPs are balanced. "task" is its name as a backend: in "ingress", that backend would answer a client
   * from this network's ranges on the wrong interface.
   * The node itself is an endpoint of "ingress": without netns, with the interface and
   * address of the bridge that its backends are on. Idempotent; other arguments: SKEP_E_EXISTS. 10 s.
   * On that bridge, frames from a MAC that begins with 02:43 come from a confined endpoint (skep/network.h). A
   * balancer that takes packets before the node's firewall sees them must take only its replies. */
  skep_call endpoint_attach;
  /* {"scope", "endpoint"} -> {}. Succeeds if the endpoint is unknown or its namespace is gone.
   * 10 s. */
  skep_call endpoint_detach;
  /* {"scope", "base_generation": N, "generation": N, "more"?: BOOL, "upsert"?: [SERVICE..],
   *  "remove"?: [SERVICE-ID..]} -> {"generation": N (the one now in force)}.
   * SERVICE = {"service": ID, "vips"?: [IP..], "ports": [{"protocol": "tcp"|"udp"|"sctp",
   *  "published": N, "target": N, "mode"?: "ingress"|"host", "address"?: IP, "except"?: [IP..]}],
   *  "closed_ports"?: [as "ports"], "allow"?: [CIDR..],
   *  "policy"?: "maglev" (default) | "rr" | "wrr", "affinity_s"?: N,
   *  "backends": [{"task": ID, "address": IP, "port"?: N (default: target), "node"?: ID,
   *  "weight"?: N (1), "state"?: "active" (default) | "draining", "node_address"?: IP,
   *  "mac"?: MAC, "targets"?: [{"protocol", "published": N, "target": N}]}]}.
   * In "ingress", a port with an address answers at that address of the node only. The host sends it only to a driver
   * with the capability port_addresses, and never one number with two addresses.
   * At the addresses in "except" a port takes no new flow, also from the node itself: a process of the node has them.
   * In "ingress", a service with "allow" takes packets only from clients in these networks. The node that a
   * client contacts drops all others, also those of flows from before the list changed. A process of that node
   * counts with its source address, and a container of it as the fabric's address. The host sends "allow" only
   * to a driver with the capability allow_lists, and only IPv4 networks.
   * "closed_ports" don't answer on this node, but its backends serve them for other nodes. So a driver may refuse
   * another node's request unless it is for a local backend's target of a closed port, or of a port without an
   * address.
   * A backend's targets replace those of the service's ports, for it alone; with target 0 it is
   * draining for that port. Its flows survive a change that leaves its target as it was.
   * A service with vips and no ports covers every port. In "ingress", a backend's address is on
   * the bridge of the node at node_address, and is meaningful only on that node.
   * If some entries fail: SKEP_E_INTERNAL with detail {"failed": [{"service", "reason"}]}. The
   * other entries are then in force, but the generation is not. 2 s for 1 000 services. */
  skep_call apply;
  /* {"scope", "task": ID} -> {"cut": N}. Ends the flows to this backend immediately. Succeeds if
   * it is unknown. */
  skep_call cut;
  /* {"scope"} -> {"generation": N, "services": [SERVICE..]}: the state now in force, read from
   * the data plane. SKEP_E_NOTFOUND if nothing was ever applied. */
  skep_call dump;
  /* {"scope"} -> {"drift": [TEXT..]}: one message per difference between the state in force and
   * the applied state, in the scope's tables, hooks and attached endpoints. The host calls it
   * every few seconds. */
  skep_call check;
  /* {"scope"} -> {"services": [{"service", "packets"?: N, "bytes"?: N, "connections"?: N}],
   * "tables"?: [{"name": TEXT, "used": N, "capacity"?: N, "evicted"?: N}]}. The tables are those in which the
   * driver remembers this scope's flows; scopes that share one report the same name. "evicted" counts the entries
   * that were dropped for lack of room. The host calls it when a user asks. */
  skep_call stats;
  /* {"scope"} -> {}. Removes all of the scope's state from the kernel. Succeeds if the scope is
   * unknown. */
  skep_call release;
  /* Capability needs_fabric. {"scope", "fabric": the reply of skep.network/1 fabric} -> {}.
   * Called before the scope's first apply, and again when the fabric changes. An unsupported
   * fabric kind is SKEP_E_PRECONDITION. */
  skep_call fabric_set;
} skep_lb_1;

#ifdef __cplusplus
}
#endif
#endif
