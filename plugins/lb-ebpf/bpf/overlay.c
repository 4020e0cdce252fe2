/* Balances virtual IPs, with two eBPF programs on each task's interface to an overlay.
 *
 * A request to a virtual IP gets a backend's address and MAC as it leaves the task, and the reply
 * gets the virtual IP back as it arrives. The overlay carries an ordinary packet between two tasks.
 * A request without a backend goes on unchanged, and the network refuses it.
 *
 * A task may be its own backend. It would drop a packet from its own address, so such a request
 * turns around at the interface with the virtual IP as its source, and so does the reply.
 *
 * Two more programs, in the overlay's namespace, pass frames straight between the VXLAN and the
 * tasks. Skipping the bridge offsets the cost of the first two.
 * SPDX-License-Identifier: (GPL-2.0 OR BSD-2-Clause) */
#include <linux/if_packet.h>

#include "choice.h"

char program_license[] SEC("license") = "Dual BSD/GPL";

/* A task's MAC, padded with zeros -> the index of its veth's end beside the VXLAN.
 * The bridge's own MAC, which is the same on all nodes, is listed with 0. */
SKEP_MAP(task_ports, HASH, __u64, __u32);
SKEP_MAP(remote_macs, ARRAY, __u32, __u64);

/* The backend ports that virtual IPs have led to. A packet from any other port can't be a reply to
 * a balanced request. That saves servers and direct connections two flow table lookups, each a
 * cache miss for a new flow. */
SKEP_MAP(target_ports, ARRAY, __u32, struct port_flags);

static __always_inline __u8* target_flag(__be16 port) {
  const __u32 only = 0;
  struct port_flags* flags = bpf_map_lookup_elem(&target_ports, &only);
  __u64 index = bpf_ntohs(port);
  barrier_var(index); /* The verifier doesn't know the range of a byte-swapped number. */
  return flags && index < sizeof flags->used ? &flags->used[index] : NULL;
}

/* The task's kernel may use one ephemeral port towards the virtual IP and towards the backend
 * itself. To keep the two flows apart, balanced ones move from 32768..60999 to 4096..32327. */
static __always_inline __be16 shifted(__be16 port) {
  const __u16 distance = 28672;
  return bpf_ntohs(port) < ephemeral_port_min ? port : bpf_htons(bpf_ntohs(port) - distance);
}

static __always_inline int turn_around(struct __sk_buff* skb) {
  __u8 own[ETH_ALEN];
  if (bpf_skb_load_bytes(skb, ETH_ALEN, own, ETH_ALEN)) return drop;
  bpf_skb_store_bytes(skb, 0, own, ETH_ALEN, 0);
  return bpf_redirect(skb->ifindex, BPF_F_INGRESS);
}

/* Whether a reply may pass. Most replies don't change their flow's stored choice, so they skip the
 * lookup. */
static __always_inline bool is_welcome(const struct packet* packet, __be32 sender) {
  if (!(packet->flags & (tcp_syn | tcp_rst)) && !packet->half_open) return true;
  const struct flow_key key = key_of(packet, reversed(&packet->tuple), flow_choice);
  struct flow_state* state = find_live_flow(&key);
  return !state || accept_reply(packet, &key, state, sender);
}

SEC("tc") int skep_task_out(struct __sk_buff* skb) {
  const struct settings* overlay = scope_settings();
  if (!overlay) return pass;
  struct packet packet = {.scope = overlay->scope, .ip_at = ETH_HLEN};
  if (!parse(skb, &packet)) return pass;
  struct frontend_key key = {packet.scope, packet.tuple.destination};
  const struct frontend* frontend = bpf_map_lookup_elem(&frontends, &key);
  if (!frontend) return pass;
  if (frontend->by_port) {
    key.port = packet.tuple.destination_port;
    key.protocol = packet.protocol;
    frontend = bpf_map_lookup_elem(&frontends, &key);
  }
  struct flow_state* known = frontend ? find_choice(&packet) : NULL;
  const __be32 own = packet.tuple.source;
  __be32 no_node = 0;
  if (!known && !is_syn(&packet) && translate_reply(skb, &packet, flow_local, &no_node)) {
    return is_welcome(&packet, own) ? turn_around(skb) : drop;
  }
  const struct backend* backend = frontend ? choose(&packet, frontend, known, 0) : NULL;
  if (!backend) return pass;
  const bool itself = backend->address == own;
  struct tuple to = {itself ? packet.tuple.destination : own, backend->address,
                     shifted(packet.tuple.source_port), port_of(&packet, frontend, backend)};
  __u8* is_target = target_flag(to.destination_port);
  if (is_target && !*is_target) *is_target = true;
  __u16* mac = bytes_at(skb, 0, ETH_ALEN);
  if (!mac) return drop;
  __builtin_memcpy(mac, backend->mac, ETH_ALEN);
  if (!translate_request(skb, &packet, &to, itself ? flow_local : flow_reply, 0)) return drop;
  return itself ? turn_around(skb) : pass;
}

SEC("tc") int skep_task_in(struct __sk_buff* skb) {
  const struct settings* overlay = scope_settings();
  if (!overlay) return pass;
  struct packet packet = {.scope = overlay->scope, .ip_at = ETH_HLEN};
  if (!parse(skb, &packet)) return pass;
  const __u8* is_target = target_flag(packet.tuple.source_port);
  if (!is_target || !*is_target) return pass;
  const __be32 sender = packet.tuple.source;
  __be32 no_node = 0;
  if (!translate_reply(skb, &packet, flow_reply, &no_node)) return pass;
  return is_welcome(&packet, sender) ? pass : drop;
}

/* Both MACs of an IPv4 frame, padded with zeros. */
static __always_inline bool read_macs(struct __sk_buff* skb, __u64* destination, __u64* source) {
  const __u16* header = bytes_at(skb, 0, 2 * ETH_ALEN);
  if (!header || skb->protocol != bpf_htons(ETH_P_IP)) return false;
  __builtin_memcpy(destination, header, ETH_ALEN);
  __builtin_memcpy(source, header + ETH_ALEN / 2, ETH_ALEN);
  return true;
}

/* Passes a frame from the VXLAN straight to its task. Unknown MACs go through the bridge. */
SEC("tc") int skep_arrival(struct __sk_buff* skb) {
  __u64 destination = 0, source = 0;
  if (!read_macs(skb, &destination, &source)) return pass;
  const __u32* port = bpf_map_lookup_elem(&task_ports, &destination);
  if (!port || !*port) return pass;
  const __u32 slot = remote_slot(&source);
  __u64* remote = bpf_map_lookup_elem(&remote_macs, &slot);
  if (remote && *remote != source && !bpf_map_lookup_elem(&task_ports, &source)) *remote = source;
  bpf_skb_change_type(skb, PACKET_HOST);
  return bpf_redirect_peer(*port, 0);
}

/* Passes a task's frame for another node straight to the VXLAN. Unknown MACs use the bridge. */
SEC("tc") int skep_departure(struct __sk_buff* skb) {
  const struct settings* overlay = scope_settings();
  __u64 destination = 0, source = 0;
  if (!overlay || !read_macs(skb, &destination, &source)) return pass;
  const __u32 slot = remote_slot(&destination);
  const __u64* remote = bpf_map_lookup_elem(&remote_macs, &slot);
  if (!remote || *remote != destination) return pass;
  return bpf_redirect(overlay->tunnel_index, 0);
}
