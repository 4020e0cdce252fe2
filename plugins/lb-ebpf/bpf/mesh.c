/* Published ports: every node forwards to containers on any node, and they see the client's address.
 *
 *   client -> A:8080         skep_uplink on node A chooses a backend, and sends the packet unchanged
 *                            through the tunnel to its node B.
 *   client -> container:80   skep_tunnel on B translates the destination and records that A was asked.
 *   container:80 -> client   skep_bridge on B takes the reply before routing and masquerading do,
 *                            restores the source A:8080, and sends it through the tunnel to A.
 *   A:8080 -> client         skep_tunnel on A sends it to the client.
 *
 * A tunnelled request names its backend: the tunnel id is the port, and the inner destination MAC
 * holds the address. So B needs no knowledge of the service, and nodes may learn of a change at
 * different times. The inner source MAC holds the version of this format (docs/drivers/tunnel.md).
 *
 * The node's own processes (skep_loopback) and containers (skep_bridge) take the same path with the
 * node's address as source, because loopback and bridge addresses mean something else on B.
 *
 * A request that gets no backend goes on to the node's own stack, which refuses it.
 * SPDX-License-Identifier: (GPL-2.0 OR BSD-2-Clause) */
#include <linux/if_packet.h>

#include "choice.h"

char program_license[] SEC("license") = "Dual BSD/GPL";

/* Two sets: the node's addresses, and its devices without a link header (tun, WireGuard). */
SKEP_MAP(addresses, HASH, __be32, __u8);
SKEP_MAP(bare_links, HASH, __u32, __u8);

enum { tunnel_version = 1, reply_tunnel_id = 0xffffff, tunnel_ttl = 64, alias_network = 240 };
enum { loopback_index = 1, family_ipv4 = 2, private_mac = 0x0242, confined_mac = 0x0243 };
enum { reserved_mark = 0x736b6570 }; /* SKEP_LB_RESERVED_MARK of skep/lb.h */
/* The size of a tunnel key on kernels before 5.19. */
enum { short_key_bytes = offsetof(struct bpf_tunnel_key, local_ipv4) };

/* Replaces the two MACs of a tunnelled frame. */
struct envelope {
  __be16 destination_prefix;
  __be32 backend;
  __be16 source_prefix;
  __be32 version;
} __attribute__((packed));

#ifdef SKEP_CONNTRACK
struct nf_conn {
  int opaque;
};
struct bpf_ct_opts {
  __s32 netns, error;
  __u8 protocol, is_reply, reserved[2];
};
extern struct nf_conn* bpf_skb_ct_lookup(struct __sk_buff*, struct bpf_sock_tuple*, __u32,
                                         struct bpf_ct_opts*, __u32) __ksym;
extern void bpf_ct_release(struct nf_conn*) __ksym;
#endif

/* Whether the packet answers a container's connection that was masqueraded to a published port. */
static __always_inline bool is_tracked_reply(struct __sk_buff* skb, const struct packet* packet) {
#ifdef SKEP_CONNTRACK
  if (is_syn(packet)) return false;
  struct bpf_sock_tuple tuple = {};
  __builtin_memcpy(&tuple.ipv4, &packet->tuple, sizeof tuple.ipv4);
  struct bpf_ct_opts options = {.netns = BPF_F_CURRENT_NETNS, .protocol = packet->protocol};
  struct nf_conn* connection =
      bpf_skb_ct_lookup(skb, &tuple, sizeof tuple.ipv4, &options, sizeof options);
  if (!connection) return false;
  bpf_ct_release(connection);
  return options.is_reply;
#else
  return false;
#endif
}

/* Whether a process of the node has a socket for the packet, as a server or as a client, or may be
 * about to have one again. */
static __always_inline bool has_socket(struct __sk_buff* skb, struct packet* packet) {
  const struct frontend_key excepted = {packet->scope, packet->tuple.destination,
                                        packet->tuple.destination_port, packet->protocol};
  if (bpf_map_lookup_elem(&frontends, &excepted)) return true;
  struct bpf_sock_tuple* tuple = (struct bpf_sock_tuple*)&packet->tuple;
  if (packet->protocol != IPPROTO_TCP) {
    struct bpf_sock* socket =
        bpf_sk_lookup_udp(skb, tuple, sizeof tuple->ipv4, BPF_F_CURRENT_NETNS, 0);
    if (!socket) return false;
    const bool reserves = socket->mark == reserved_mark;
    bpf_sk_release(socket);
    return !reserves;
  }
  struct bpf_sock* socket =
      bpf_skc_lookup_tcp(skb, tuple, sizeof tuple->ipv4, BPF_F_CURRENT_NETNS, 0);
  if (!socket) return false;
  const bool ended = socket->state == BPF_TCP_TIME_WAIT && is_syn(packet);
  bpf_sk_release(socket);
  return !ended;
}

static __always_inline bool is_container(const struct settings* node, __be32 address) {
  return !((address ^ node->bridge_address) & node->bridge_mask) && address != node->bridge_address;
}

static __always_inline int to_neighbour(__u32 device, __be32 address) {
  struct bpf_redir_neigh next = {.nh_family = family_ipv4, .ipv4_nh = address};
  return bpf_redirect_neigh(device, &next, sizeof next, 0);
}

static __always_inline int to_own_stack(struct __sk_buff* skb) {
  const __u8 loopback_mac[ETH_ALEN] = {};
  bpf_skb_store_bytes(skb, 0, loopback_mac, ETH_ALEN, 0);
  return bpf_redirect(loopback_index, BPF_F_INGRESS);
}

/* Where a packet goes through the tunnel. A reply has no backend. */
struct target {
  __be32 node;
  __be32 backend;
  __u32 tunnel_id;
};

static __noinline int to_node(struct __sk_buff* skb, const struct settings* node,
                              const struct packet* packet, const struct target* target) {
  clamp_segments(skb, packet, node->segment_bytes_max);
  const struct envelope envelope = {bpf_htons(private_mac), target->backend, bpf_htons(private_mac),
                                    bpf_htonl(tunnel_version)};
  bpf_skb_store_bytes(skb, 0, &envelope, sizeof envelope, 0);
  struct bpf_tunnel_key key;
  __builtin_memset(&key, 0, sizeof key);
  key.tunnel_id = target->tunnel_id;
  key.tunnel_ttl = tunnel_ttl;
  key.remote_ipv4 = bpf_ntohl(target->node);
  key.local_ipv4 = bpf_ntohl(node->node);
  if (bpf_skb_set_tunnel_key(skb, &key, sizeof key, BPF_F_ZERO_CSUM_TX) &&
      bpf_skb_set_tunnel_key(skb, &key, short_key_bytes, BPF_F_ZERO_CSUM_TX)) {
    return drop;
  }
  return bpf_redirect(node->tunnel_index, 0);
}

/* Delivers a request to a local container. Here `target->node` is the node that the client
 * contacted. */
static __always_inline int to_backend(struct __sk_buff* skb, const struct settings* node,
                                      struct packet* packet, const struct target* target) {
  struct tuple to = {packet->tuple.source, target->backend, packet->tuple.source_port,
                     bpf_htons(target->tunnel_id)};
  if (!is_container(node, target->backend)) return drop;
  if (!translate_request(skb, packet, &to, flow_reply, target->node)) return drop;
  return to_neighbour(node->bridge_index, target->backend);
}

static __noinline int to_outside(struct __sk_buff* skb, const struct packet* packet) {
  struct bpf_fib_lookup route;
  __builtin_memset(&route, 0, sizeof route);
  route.family = family_ipv4;
  route.ifindex = skb->ifindex;
  route.ipv4_src = packet->tuple.source;
  route.ipv4_dst = packet->tuple.destination;
  const long found = bpf_fib_lookup(skb, &route, sizeof route, 0);
  if (found == BPF_FIB_LKUP_RET_SUCCESS || found == BPF_FIB_LKUP_RET_NO_NEIGH) {
    return to_neighbour(route.ifindex, route.ipv4_dst);
  }
  /* Too large, for example. The stack fragments it, or sends an ICMP error through loopback. */
  return to_own_stack(skb);
}

/* The last step of a reply, on the node that the client contacted. `sender` is the backend's
 * node. */
static __always_inline int to_client(struct __sk_buff* skb, const struct settings* node,
                                     struct packet* packet, __be32 sender) {
  const bool local = packet->tuple.destination == node->local_source;
  __be32 no_node;
  if (local && !translate_reply(skb, packet, flow_local, &no_node)) return drop;
  if (!accept_reply(packet, sender)) return drop;
  if (!local) return to_outside(skb, packet);
  const __be32 client = packet->tuple.destination;
  return is_container(node, client) ? to_neighbour(node->bridge_index, client) : to_own_stack(skb);
}

/* Whether the packet is a request to a published port that has a backend for it. */
static __noinline bool find_target(struct __sk_buff* skb, const struct settings* node,
                                   struct packet* packet, struct target* target) {
  const struct frontend_key key = {packet->scope, 0, packet->tuple.destination_port,
                                   packet->protocol};
  const struct frontend* frontend = bpf_map_lookup_elem(&frontends, &key);
  if (!frontend) return false;
  if (frontend->address && frontend->address != packet->tuple.destination) return false;
  struct flow_state* known = find_choice(packet);
  if (!known || packet->flags & tcp_syn) {
    if (skb->ifindex != loopback_index &&
        !bpf_map_lookup_elem(&addresses, &packet->tuple.destination))
      return false;
    if (is_syn_ack(packet) || has_socket(skb, packet) || is_tracked_reply(skb, packet)) {
      /* The rest of this connection must not follow the choice of an earlier one. */
      const struct flow_key earlier = key_of(packet, packet->tuple, flow_choice);
      if (known || is_syn(packet)) forget_flow(&earlier);
      return false;
    }
  }
  const struct backend* backend = choose(packet, frontend, known);
  if (!backend) return false;
  *target = (struct target){backend->node ? backend->node : node->node, backend->address,
                            bpf_ntohs(port_of(packet, frontend, backend))};
  return true;
}

static __always_inline int forward(struct __sk_buff* skb, const struct settings* node,
                                   struct packet* packet, const struct target* target) {
  if (target->node == node->node) return to_backend(skb, node, packet, target);
  return to_node(skb, node, packet, target);
}

static __always_inline int from_local_client(struct __sk_buff* skb, const struct settings* node,
                                             struct packet* packet) {
  struct target target;
  if (!find_target(skb, node, packet, &target)) return pass;
  struct tuple to = packet->tuple;
  to.source = node->local_source;
  /* The node's own ICMP error about an outside client's flow has no such translation. */
  if (!translate_request(skb, packet, &to, flow_local, 0) && packet->form != form_error)
    return drop;
  return forward(skb, node, packet, &target);
}

/* Ingress of every other device that has an address. */
SEC("tc") int skep_uplink(struct __sk_buff* skb) {
  const struct settings* node = scope_settings();
  if (!node || skb->pkt_type != PACKET_HOST || skb->vlan_present) return pass;
  const __u32 device = skb->ifindex;
  struct packet packet = {.scope = node->scope};
  packet.ip_at = bpf_map_lookup_elem(&bare_links, &device) ? 0 : ETH_HLEN;
  struct target target;
  if (!parse(skb, &packet) || !find_target(skb, node, &packet, &target)) return pass;
  if (packet.ip_at == 0) {
    const __be16 type = bpf_htons(ETH_P_IP);
    if (bpf_skb_change_head(skb, ETH_HLEN, 0)) return drop;
    bpf_skb_store_bytes(skb, offsetof(struct ethhdr, h_proto), &type, sizeof type, 0);
    packet.ip_at = ETH_HLEN;
  }
  return forward(skb, node, &packet, &target);
}

/* Ingress of the fabric's device. */
SEC("tc") int skep_tunnel(struct __sk_buff* skb) {
  const struct settings* node = scope_settings();
  struct bpf_tunnel_key key;
  struct envelope envelope;
  if (!node || bpf_skb_get_tunnel_key(skb, &key, short_key_bytes, 0)) return drop;
  if (bpf_skb_load_bytes(skb, 0, &envelope, sizeof envelope)) return drop;
  struct packet packet = {.scope = node->scope, .ip_at = ETH_HLEN};
  if (envelope.version != bpf_htonl(tunnel_version) || !parse(skb, &packet)) return drop;
  const struct target target = {bpf_htonl(key.remote_ipv4), envelope.backend, key.tunnel_id};
  if (key.tunnel_id != reply_tunnel_id) return to_backend(skb, node, &packet, &target);
  /* During a swap the other balancer of this node gets the replies to its own requests. */
  if (bpf_ntohl(packet.tuple.source) >> 24 == alias_network) return pass;
  return to_client(skb, node, &packet, target.node);
}

/* Whether the sender may only reply (skep/network.h). The node's firewall decides on its packets. */
static __always_inline bool is_confined(struct __sk_buff* skb) {
  __be16 prefix = 0;
  return bpf_skb_load_bytes(skb, ETH_ALEN, &prefix, sizeof prefix) ||
         prefix == bpf_htons(confined_mac);
}

/* Ingress of the bridge: packets that containers send to their gateway. */
SEC("tc") int skep_bridge(struct __sk_buff* skb) {
  const struct settings* node = scope_settings();
  if (!node) return pass;
  struct packet packet = {.scope = node->scope, .ip_at = ETH_HLEN};
  if (!parse(skb, &packet)) return pass;
  struct target asked = {.tunnel_id = reply_tunnel_id};
  if (!translate_reply(skb, &packet, flow_reply, &asked.node))
    return is_confined(skb) ? pass : from_local_client(skb, node, &packet);
  if (asked.node == node->node) return to_client(skb, node, &packet, node->node);
  return to_node(skb, node, &packet, &asked);
}

/* Egress of loopback: packets that the node's processes send to any of its addresses. */
SEC("tc") int skep_loopback(struct __sk_buff* skb) {
  const struct settings* node = scope_settings();
  if (!node) return pass;
  struct packet packet = {.scope = node->scope, .ip_at = ETH_HLEN};
  return parse(skb, &packet) ? from_local_client(skb, node, &packet) : pass;
}
