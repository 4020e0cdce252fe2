/* Published ports: every node forwards to containers on any node, and they see the client's
 * address.
 *
 *   client -> A:8080         skep_uplink on node A chooses a backend, and sends the packet
 *                            unchanged through the tunnel to its node B.
 *   client -> container:80   skep_tunnel on B translates the destination and remembers node A.
 *   container:80 -> client   skep_bridge on B takes the reply before routing and masquerading do,
 *                            restores the source A:8080, and sends it through the tunnel to A.
 *   A:8080 -> client         skep_tunnel on A sends it to the client.
 *
 * A tunnelled request names its backend: the tunnel id is the port, and the inner destination MAC
 * holds the address. So B needs to know only which ports of its containers are published. The inner
 * source MAC holds the published port and the version of this format (docs/drivers/tunnel.md).
 *
 * The node's own processes (skep_loopback) and containers (skep_bridge) take the same path with the
 * node's address as source, because loopback and bridge addresses mean something else on B.
 *
 * These paths bypass the node's stack, so they make its checks themselves: a source must fit the
 * device by which it came, and a reply needs the flow of its request. That flow, not the client's
 * address, says where the reply goes.
 *
 * The first packet of an outside client's flow makes a detour through the node's firewall, from
 * skep_uplink to skep_loopback (sdk/net/firewall_tags.hpp).
 *
 * A request that gets no backend goes on to the node's own stack, which refuses it.
 * SPDX-License-Identifier: (GPL-2.0 OR BSD-2-Clause) */
#include <linux/if_packet.h>

#include "choice.h"

char program_license[] SEC("license") = "Dual BSD/GPL";

/* The node's local addresses (node_owner), and the subnets of user-defined bridges
 * (bridges_owner). */
SKEP_MAP(addresses, LPM_TRIE, struct range_key, __u32);
/* The clients that each service allows, and the overlays of each task. */
SKEP_MAP(ranges, LPM_TRIE, struct range_key, __u32);
SKEP_MAP(targets, HASH, struct target_key, __u64);
SKEP_MAP(links, HASH, __u32, __u8); /* device -> link_kind */

enum { tunnel_version = 1, reply_tunnel_id = 0xffffff, tunnel_ttl = 64, alias_network = 240 };
enum { client_alias_network = 242, ip_dont_fragment = 0x4000 };
enum { loopback_index = 1, family_ipv4 = 2, private_mac = 0x0242, confined_mac = 0x0243 };
enum { reserved_mark = 0x736b6570 }; /* SKEP_LB_RESERVED_MARK of skep/lb.h */
/* The size of a tunnel key on kernels before 5.19. */
enum { short_key_bytes = offsetof(struct bpf_tunnel_key, local_ipv4) };

/* The header that overwrites the two MACs of a tunnelled frame. It has a copy of the published port
 * for the receiver to check, because a container can get the packet's port changed after the
 * sending node's programs have run. */
struct envelope {
  __be16 destination_prefix;
  __be32 backend;
  __be16 published; /* the port XOR private_mac; decodes to 0 if the sender omits it */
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

static __always_inline bool in_ranges(void* trie, __u64 owner, __be32 address) {
  const struct range_key key = {owner_bits + address_bits, owner, address};
  return bpf_map_lookup_elem(trie, &key);
}

static __always_inline bool is_own(__be32 address) {
  return in_ranges(&addresses, node_owner, address);
}

static __always_inline bool on_user_bridge(const struct settings* node, __be32 address) {
  return node->user_bridges && in_ranges(&addresses, bridges_owner, address) && !is_own(address);
}

/* Whether the node's own routes lead this address to a container. */
static __noinline bool on_any_bridge(const struct settings* node, __be32 address) {
  return is_container(node, address) || on_user_bridge(node, address);
}

static __always_inline bool is_loopback(__be32 address) {
  return bpf_ntohl(address) >> 24 == IN_LOOPBACKNET;
}

static __always_inline bool is_local_device(const struct settings* node, __u32 device) {
  return device == loopback_index || device == node->bridge_index;
}

static __always_inline bool is_bridge(const struct settings* node, __u32 device) {
  const __u8* kind = bpf_map_lookup_elem(&links, &device);
  return device == node->bridge_index || (kind && *kind == link_bridge);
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

/* Sends the packet to a container on the bridge. The bridge would drop a datagram above its MTU
 * (from loopback, for example), and an error wouldn't help the sender. So such a datagram goes to
 * the node's IP stack, which fragments it. */
static __noinline int to_container(struct __sk_buff* skb, const struct settings* node,
                                   __be32 address) {
  /* Conntrack may have summed the packet in software. A redirect leaves that sum stale, and UDP
   * trusts it. Changing the length is the only way to discard it. */
  if (!skb->gso_size && bpf_csum_update(skb, 0) >= 0 &&
      bpf_skb_change_tail(skb, skb->len + 1, 0) == 0 &&
      bpf_skb_change_tail(skb, skb->len - 1, 0) != 0)
    return drop;
  if (skb->gso_size || skb->len <= ETH_HLEN + node->bridge_mtu)
    return to_neighbour(node->bridge_index, address);
  struct iphdr* ip = bytes_at(skb, ETH_HLEN, sizeof *ip);
  if (!ip) return drop;
  const __be16 flag = ip->frag_off & bpf_htons(ip_dont_fragment);
  ip->frag_off ^= flag;
  ip->check = ~folded((__u64)(__u16)~ip->check + (__u16)~flag);
  return to_own_stack(skb);
}

/* Where a packet goes through the tunnel. A reply has no backend. */
struct target {
  __be32 node;
  __be32 backend;
  __u32 tunnel_id;
};

static __always_inline __be16 published_port(const struct packet* packet,
                                             const struct target* target) {
  const struct tuple tuple = packet->tuple;
  return target->tunnel_id == reply_tunnel_id ? tuple.source_port : tuple.destination_port;
}

SKEP_VERIFIED_ONCE int to_node(struct __sk_buff* skb, const struct settings* node,
                               const struct packet* packet, const struct target* target) {
  if (!node || !packet || !target) return drop;
  clamp_segments(skb, packet, node->segment_bytes_max);
  const struct envelope envelope = {bpf_htons(private_mac), target->backend,
                                    published_port(packet, target) ^ bpf_htons(private_mac),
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
 * contacted. A client address inside a bridge's subnet or the container's overlays is replaced by
 * an alias in 242.0.0.0/8, or the container would take the client for a neighbour. */
SKEP_VERIFIED_ONCE int to_backend(struct __sk_buff* skb, const struct settings* node,
                                  struct packet* packet, const struct target* target) {
  if (!node || !packet || !target || !is_container(node, target->backend)) return drop;
  struct tuple to = {packet->tuple.source, target->backend, packet->tuple.source_port,
                     bpf_htons(target->tunnel_id)};
  struct target_key key = {to.destination, to.destination_port, packet->protocol};
  const __u64* task = bpf_map_lookup_elem(&targets, &key);
  packet->published = true;
  packet->known_only = !task && skb->ifindex == node->tunnel_index;
  key.protocol += node_only;
  if (!task) task = bpf_map_lookup_elem(&targets, &key);
  if (on_any_bridge(node, to.source) || (task && in_ranges(&ranges, *task, to.source))) {
    to.source = (to.source & bpf_htonl(0xffffff)) | bpf_htonl((__u32)client_alias_network << 24);
    clamp_segments(skb, packet, node->segment_bytes_max); /* so that replies need no fragmenting */
  }
  if (!translate_request(skb, packet, &to, flow_reply, target->node)) return drop;
  return to_container(skb, node, target->backend);
}

static __always_inline long find_route(struct __sk_buff* skb, const struct packet* packet,
                                       struct bpf_fib_lookup* route, __u32 device, __u32 flags) {
  __builtin_memset(route, 0, sizeof *route);
  route->family = family_ipv4;
  route->ifindex = device;
  route->ipv4_src = packet->tuple.source;
  route->ipv4_dst = packet->tuple.destination;
  return bpf_fib_lookup(skb, route, sizeof *route, flags);
}

/* Sends a reply to an outside client, by the best route through the request's device. If there is
 * none, it takes the best route through any device. */
static __noinline int to_outside(struct __sk_buff* skb, const struct settings* node,
                                 const struct packet* packet, __u32 device) {
  struct bpf_fib_lookup route;
  long result = find_route(skb, packet, &route, device, BPF_FIB_LOOKUP_OUTPUT);
  if (result != BPF_FIB_LKUP_RET_SUCCESS && result != BPF_FIB_LKUP_RET_NO_NEIGH &&
      result != BPF_FIB_LKUP_RET_FRAG_NEEDED) {
    result = find_route(skb, packet, &route, skb->ifindex, 0);
  }
  if (result == BPF_FIB_LKUP_RET_SUCCESS || result == BPF_FIB_LKUP_RET_NO_NEIGH)
    return is_local_device(node, route.ifindex) ? drop
                                                : to_neighbour(route.ifindex, route.ipv4_dst);
  /* Let the node's IP stack fragment or encapsulate the reply, or send an ICMP error. But drop the
   * reply if the client's address is in a bridge's subnet: the stack would route it to a
   * container. */
  const bool needs_stack =
      result == BPF_FIB_LKUP_RET_FRAG_NEEDED || result == BPF_FIB_LKUP_RET_UNSUPP_LWT;
  return needs_stack && !on_any_bridge(node, packet->tuple.destination) ? to_own_stack(skb) : drop;
}

/* Delivers a reply to the client, on the node that the client contacted. `sender` is the backend's
 * node. */
SKEP_VERIFIED_ONCE int to_client(struct __sk_buff* skb, const struct settings* node,
                                 struct packet* packet, __be32 sender) {
  if (!node || !packet) return drop;
  __be32 no_node = 0;
  const bool local = packet->tuple.destination == node->local_source &&
                     translate_reply(skb, packet, flow_local, &no_node);
  const struct flow_key key = key_of(packet, reversed(&packet->tuple), flow_choice);
  struct flow_state* state = find_flow(&key);
  if (!state) return drop;
  const __u32 device = state->choice.device;
  if (!local && is_local_device(node, device)) return drop;
  if (!accept_reply(packet, &key, state, sender)) return drop;
  const __be32 client = packet->tuple.destination;
  if (!local || on_user_bridge(node, client)) return to_outside(skb, node, packet, device);
  return is_container(node, client) ? to_container(skb, node, client) : to_own_stack(skb);
}

/* Whether the source is impossible for an outside client: this node's address, one in 240.0.0.0/6
 * (used inside skep), or a VXLAN tunnel's UDP port. A reply to that port would come from a node,
 * and so pass the firewall rules that protect the tunnels. */
static __always_inline bool is_forged(const struct settings* node, const struct packet* packet) {
  const __be32 client = packet->tuple.source;
  const __u32 below_tunnel = node->tunnel_port - bpf_ntohs(packet->tuple.source_port);
  if (packet->protocol == IPPROTO_UDP && below_tunnel <= 1) return true;
  return bpf_ntohl(client) >> 26 == alias_network >> 2 || is_own(client);
}

/* Whether the client is among the port's allowed clients. A local container is checked by its
 * node's address, which is also what other nodes see. */
static __always_inline bool is_allowed(const struct settings* node, const struct packet* packet,
                                       const struct frontend* frontend) {
  if (!frontend->limited) return true;
  const __be32 client = packet->from_container ? node->node : packet->tuple.source;
  return in_ranges(&ranges, frontend->service, client);
}

/* Whether the node's firewall has yet to see this request. Each SYN counts, or a client could make
 * new connections with the ports of an old one. */
static __always_inline bool needs_firewall(const struct settings* node, const struct packet* packet,
                                           __u32 device, const struct flow_state* known) {
  if (known && !is_syn(packet)) return false;
  return !packet->passed_from && !packet->from_container && !is_local_device(node, device) &&
         packet->form != form_error;
}

/* find_target() returns `found` if it has chosen a backend for a request to a published port. Any
 * other result is the verdict on the packet: `pass` or `drop`. */
enum { found = TC_ACT_REDIRECT };

SKEP_VERIFIED_ONCE int find_target(struct __sk_buff* skb, const struct settings* node,
                                   struct packet* packet, struct target* target) {
  if (!node || !packet || !target) return drop;
  const struct frontend_key key = {packet->scope, 0, packet->tuple.destination_port,
                                   packet->protocol};
  const struct frontend* frontend = bpf_map_lookup_elem(&frontends, &key);
  if (!frontend) return pass;
  if (frontend->address && frontend->address != packet->tuple.destination) return pass;
  const __u32 device = packet->passed_from ? packet->passed_from : skb->ifindex;
  /* Only the node itself may connect to its loopback addresses. */
  if (device != loopback_index && is_loopback(packet->tuple.destination)) return pass;
  struct flow_state* known = find_choice(packet);
  /* A container that sends a SYN from the published port's number would capture the client by a TCP
   * simultaneous open. */
  if (known && known->phase == phase_half_open && is_syn_ack(packet)) return drop;
  if (!known || packet->flags & tcp_syn) {
    if (device != loopback_index && !is_own(packet->tuple.destination)) return pass;
    if (has_socket(skb, packet) || is_tracked_reply(skb, packet)) {
      /* The rest of this connection must not follow the choice of an earlier one. */
      const struct flow_key earlier = key_of(packet, packet->tuple, flow_choice);
      if (known || is_syn(packet)) forget_flow(&earlier);
      return pass;
    }
    if (is_syn_ack(packet)) return pass;
  }
  if (!is_allowed(node, packet, frontend)) return drop;
  const bool moved = known && known->choice.device != device;
  if ((!known || moved) && !is_local_device(node, device) && is_forged(node, packet)) return drop;
  if (frontend->heeds_firewall && needs_firewall(node, packet, device, known)) {
    /* Without a backend, the packet stays untagged, and the stack refuses it. */
    if (frontend->slots || (known && backend_of(&known->choice))) skb->priority = firewall_tag;
    /* Another datagram may make the flow known before this one is complete. */
    if (packet->form == form_plain) forget_fragments(skb, packet);
    return pass;
  }
  if (moved && packet->form == form_plain) {
    /* An outside attacker could otherwise divert a container's replies to the uplink. */
    if (!packet->from_container && is_bridge(node, known->choice.device)) return drop;
    known->choice.device = device;
  }
  const struct backend* backend = choose(packet, frontend, known, device);
  if (!backend) return pass;
  *target = (struct target){backend->node ? backend->node : node->node, backend->address,
                            bpf_ntohs(port_of(packet, frontend, backend))};
  return found;
}

static __always_inline int forward(struct __sk_buff* skb, const struct settings* node,
                                   struct packet* packet, const struct target* target) {
  if (target->node == node->node) return to_backend(skb, node, packet, target);
  return to_node(skb, node, packet, target);
}

/* Gives a request from the node's process or container the node's address as its source. The
 * client's own address becomes the destination, which no backend sees, so that no two clients ever
 * have the same flow. Returns false if the packet must be dropped. */
static __always_inline bool send_as_node(struct __sk_buff* skb, const struct settings* node,
                                         struct packet* packet) {
  struct tuple to = packet->tuple;
  to.source = node->local_source;
  to.destination = packet->tuple.source;
  packet->published = true;
  if (packet->from_container && packet->protocol == IPPROTO_UDP)
    to.source_port |= bpf_htons(ephemeral_port_min); /* avoids the ports of the node's servers */
  /* The node's own ICMP error about an outside client's flow has no such translation. */
  return translate_request(skb, packet, &to, flow_local, 0) || packet->form == form_error;
}

static __always_inline int from_local_client(struct __sk_buff* skb, const struct settings* node,
                                             struct packet* packet) {
  struct target target = {};
  const int verdict = find_target(skb, node, packet, &target);
  if (verdict != found) return verdict;
  return send_as_node(skb, node, packet) ? forward(skb, node, packet, &target) : drop;
}

/* Runs on packets that arrive at any device with an address, except those with their own program
 * below. Forwards requests for published ports. */
SEC("tc") int skep_uplink(struct __sk_buff* skb) {
  const struct settings* node = scope_settings();
  if (!node || skb->pkt_type != PACKET_HOST || skb->vlan_present) return pass;
  const __u32 device = skb->ifindex;
  struct packet packet = {.scope = node->scope};
  const __u8* kind = bpf_map_lookup_elem(&links, &device);
  packet.ip_at = kind && *kind == link_bare ? 0 : ETH_HLEN;
  packet.from_container = kind && *kind == link_bridge;
  if (!parse(skb, &packet)) return pass;
  struct target target = {};
  const int verdict = find_target(skb, node, &packet, &target);
  if (verdict != found) return verdict;
  if (packet.from_container) {
    if (!on_user_bridge(node, packet.tuple.source) || !send_as_node(skb, node, &packet))
      return drop;
  } else if (packet.ip_at == 0) {
    const __be16 type = bpf_htons(ETH_P_IP);
    if (bpf_skb_change_head(skb, ETH_HLEN, 0)) return drop;
    bpf_skb_store_bytes(skb, offsetof(struct ethhdr, h_proto), &type, sizeof type, 0);
    packet.ip_at = ETH_HLEN;
  }
  return forward(skb, node, &packet, &target);
}

/* Runs on packets that arrive from the ingress tunnel. */
SEC("tc") int skep_tunnel(struct __sk_buff* skb) {
  const struct settings* node = scope_settings();
  struct bpf_tunnel_key key;
  struct envelope envelope;
  if (!node || bpf_skb_get_tunnel_key(skb, &key, short_key_bytes, 0)) return drop;
  if (bpf_skb_load_bytes(skb, 0, &envelope, sizeof envelope)) return drop;
  struct packet packet = {.scope = node->scope, .ip_at = ETH_HLEN};
  if (envelope.version != bpf_htonl(tunnel_version) || !parse(skb, &packet)) return drop;
  const struct target target = {bpf_htonl(key.remote_ipv4), envelope.backend, key.tunnel_id};
  const __be16 published = envelope.published ^ bpf_htons(private_mac);
  if (published && published != published_port(&packet, &target)) return drop;
  if (key.tunnel_id != reply_tunnel_id) return to_backend(skb, node, &packet, &target);
  if (bpf_ntohl(packet.tuple.source) >> 24 != alias_network)
    return to_client(skb, node, &packet, target.node);
  /* While the node switches balancers, this reply is for the other balancer, so pass it on.
   * PACKET_OTHERHOST makes the node's IP stack ignore it. */
  bpf_skb_change_type(skb, PACKET_OTHERHOST);
  return pass;
}

/* Whether the source MAC marks a container that may reply, but not open connections
 * (skep/network.h). Its requests aren't balanced, but left to the node's firewall. */
static __always_inline bool is_confined(struct __sk_buff* skb) {
  __be16 prefix = 0;
  return bpf_skb_load_bytes(skb, ETH_ALEN, &prefix, sizeof prefix) ||
         prefix == bpf_htons(confined_mac);
}

/* Ingress of the bridge: packets that containers send to their gateway. */
SEC("tc") int skep_bridge(struct __sk_buff* skb) {
  const struct settings* node = scope_settings();
  if (!node) return pass;
  struct packet packet = {.scope = node->scope, .ip_at = ETH_HLEN, .from_container = true};
  if (!parse(skb, &packet)) return pass;
  struct target asked = {.tunnel_id = reply_tunnel_id};
  if (!is_container(node, packet.tuple.source)) return pass;
  if (!translate_reply(skb, &packet, flow_reply, &asked.node))
    return is_confined(skb) ? pass : from_local_client(skb, node, &packet);
  if (!asked.node) return drop;
  if (asked.node == node->node) return to_client(skb, node, &packet, node->node);
  return to_node(skb, node, &packet, &asked);
}

/* Egress of loopback: packets that the node's processes send to any of its addresses, and outside
 * clients' requests that have passed the firewall. */
SEC("tc") int skep_loopback(struct __sk_buff* skb) {
  const struct settings* node = scope_settings();
  if (!node) return pass;
  struct packet packet = {.scope = node->scope, .ip_at = ETH_HLEN};
  if (!parse(skb, &packet)) return pass;
  if (skb->priority != firewall_tag) return from_local_client(skb, node, &packet);
  skb->priority = 0;
  packet.passed_from = skb->ingress_ifindex;
  struct target target = {};
  if (!packet.passed_from || find_target(skb, node, &packet, &target) != found) return drop;
  return forward(skb, node, &packet, &target);
}
