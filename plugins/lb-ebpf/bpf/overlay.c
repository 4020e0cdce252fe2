/* Virtual IPs: two programs on a task's own interface to an overlay.
 *
 * A request to a virtual IP gets a backend's address and MAC as it leaves the task, and the reply
 * gets the virtual IP back as it arrives. The overlay carries an ordinary packet between two tasks.
 * A request without a backend goes on unchanged, and the network refuses it.
 *
 * A task may be its own backend. It would drop a packet from its own address, so such a request
 * turns around at the interface with the virtual IP as its source, and so does the reply.
 *
 * A third program, on the overlay's VXLAN, hands arriving frames straight to their task. Skipping
 * the bridge and the veth's queue pays for the other two.
 * SPDX-License-Identifier: (GPL-2.0 OR BSD-2-Clause) */
#include <linux/if_packet.h>

#include "choice.h"

char program_license[] SEC("license") = "Dual BSD/GPL";

/* A task's MAC, padded with zeros -> the index of its veth's end beside the VXLAN. */
SKEP_MAP(task_ports, HASH, __u64, __u32);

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
  __be32 no_node;
  if (!known && !is_syn(&packet) && translate_reply(skb, &packet, flow_local, &no_node)) {
    return accept_reply(&packet, own) ? turn_around(skb) : drop;
  }
  const struct backend* backend = frontend ? choose(&packet, frontend, known) : NULL;
  if (!backend) return pass;
  const bool itself = backend->address == own;
  struct tuple to = {itself ? packet.tuple.destination : own, backend->address,
                     shifted(packet.tuple.source_port), port_of(&packet, frontend, backend)};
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
  const __be32 sender = packet.tuple.source;
  __be32 no_node;
  if (!translate_reply(skb, &packet, flow_reply, &no_node)) return pass;
  return accept_reply(&packet, sender) ? pass : drop;
}

/* Frames for a task that isn't listed take the way through the bridge. */
SEC("tc") int skep_arrival(struct __sk_buff* skb) {
  const __u16* destination = bytes_at(skb, 0, ETH_ALEN);
  if (!destination || skb->protocol != bpf_htons(ETH_P_IP)) return pass;
  __u64 mac = 0;
  __builtin_memcpy(&mac, destination, ETH_ALEN);
  const __u32* port = bpf_map_lookup_elem(&task_ports, &mac);
  if (!port) return pass;
  bpf_skb_change_type(skb, PACKET_HOST);
  return bpf_redirect_peer(*port, 0);
}
