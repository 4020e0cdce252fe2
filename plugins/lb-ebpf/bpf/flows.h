/* Flow state, and the address translation that is built on it.
 *
 * There are two tables, and both evict their least recently used entry when full. Open TCP
 * connections are in `open_flows` and never time out. Closed ones and UDP flows are in
 * `brief_flows`, so that any number of short connections doesn't evict an idle one.
 *
 * Two flows may look the same after translation: one client port can be connected to two nodes that
 * chose the same backend. The second flow then gets another source port. The candidates follow from
 * the request's hash, so later packets find the port again, and one entry serves both directions. A
 * closed connection keeps its port if possible, because the backend may still be in TIME_WAIT.
 * SPDX-License-Identifier: (GPL-2.0 OR BSD-2-Clause) */
#ifndef SKEP_LB_EBPF_FLOWS_H
#define SKEP_LB_EBPF_FLOWS_H

#include "packet.h"

SKEP_MAP(open_flows, LRU_HASH, struct flow_key, struct flow_state);
SKEP_MAP(brief_flows, LRU_HASH, struct flow_key, struct flow_state);

enum {
  udp_idle_s_max = 120, /* as conntrack's time-out for UDP streams */
  port_candidates = 8,
  spare_port_min = 1024,
  ephemeral_port_min = 32768, /* Linux's default */
  syn_data_bytes_max = 65535, /* a SYN-ACK may also acknowledge data (TCP Fast Open) */
};

/* In units of 1.07 s, which avoids a division. */
static __always_inline __u32 now_s(void) {
  return bpf_ktime_get_ns() >> 30;
}

/* Multiplicative hashing; each `round` gives an independent value. The same on every node. */
static __always_inline __u32 hash_of(const struct tuple* tuple, __u32 round) {
  const __u64 golden_ratio = 0x9e3779b97f4a7c15;
  __u64 hash = ((__u64)tuple->source << 32 | tuple->destination) * golden_ratio;
  hash = (hash ^ hash >> 32 ^ ((__u64)round << 32 | ports_of(tuple))) * golden_ratio;
  return (hash ^ hash >> 32) * golden_ratio >> 32;
}

static __always_inline struct flow_key key_of(const struct packet* packet, struct tuple tuple,
                                              enum flow_kind kind) {
  return (struct flow_key){tuple, packet->scope, packet->protocol, kind};
}

static __always_inline struct flow_state* find_flow(const struct flow_key* key) {
  if (key->protocol == IPPROTO_TCP) {
    struct flow_state* state = bpf_map_lookup_elem(&open_flows, key);
    return state ? state : bpf_map_lookup_elem(&brief_flows, key);
  }
  struct flow_state* state = bpf_map_lookup_elem(&brief_flows, key);
  return state && (__s32)(now_s() - state->stamp) <= udp_idle_s_max ? state : NULL;
}

/* Stores the state of a flow that begins with this packet. */
static __always_inline bool begin_flow(const struct packet* packet, const struct flow_key* key,
                                       struct flow_state* state, __u64 mode) {
  const bool tcp = packet->protocol == IPPROTO_TCP;
  state->stamp = tcp ? packet->sequence : now_s();
  state->open = tcp && !is_last(packet);
  if (state->open) return bpf_map_update_elem(&open_flows, key, state, mode) == 0;
  return bpf_map_update_elem(&brief_flows, key, state, BPF_ANY) == 0;
}

/* Returns whether this call closed the flow. `state` is invalid afterwards. */
static __always_inline bool close_flow(const struct flow_key* key, struct flow_state* state) {
  if (!state->open) return false;
  state->open = false;
  /* In this order find_flow() on another CPU sees at least one of the two. */
  bpf_map_update_elem(&brief_flows, key, state, BPF_ANY);
  return bpf_map_delete_elem(&open_flows, key) == 0;
}

static __always_inline void forget_flow(const struct flow_key* key) {
  bpf_map_delete_elem(&open_flows, key);
  bpf_map_delete_elem(&brief_flows, key);
}

static __always_inline void refresh_flow(const struct packet* packet, struct flow_state* state) {
  if (packet->protocol == IPPROTO_UDP) state->stamp = now_s();
}

static __always_inline bool translates(const struct flow_state* state, const struct tuple* request,
                                       __be32 node) {
  const struct translation* known = &state->translation;
  __u32 difference = (known->request.source ^ request->source) |
                     (known->request.destination ^ request->destination) |
                     (ports_of(&known->request) ^ ports_of(request)) | (known->node ^ node);
  barrier_var(difference); /* One branch instead of four for the verifier to follow. */
  return difference == 0;
}

static __always_inline __be16 spare_port(const struct tuple* request, __u32 round) {
  return bpf_htons(spare_port_min +
                   hash_of(request, round) % (ephemeral_port_min - spare_port_min));
}

/* Returns the request's translation, with its port in `key`. Without one, `key` gets the best port
 * for a new translation: a free one, else one of a flow that isn't open, else 0. */
static __always_inline struct flow_state* find_translation(const struct packet* packet,
                                                           struct flow_key* key, __be32 node) {
  __be16 free = 0;
  __be16 closed = 0;
  /* In an overlay, a closed flow with this tuple had the same client and the same virtual IP. */
  const bool skip_closed = is_syn(packet) && key->kind == flow_reply && !node;
#pragma unroll
  for (__u32 round = 1; round <= port_candidates; ++round) {
    struct flow_state* state = skip_closed ? bpf_map_lookup_elem(&open_flows, key) : find_flow(key);
    if (!state) {
      if (!free) free = key->tuple.destination_port;
      if (is_syn(packet)) break;
    } else if (translates(state, &packet->tuple, node)) {
      return state;
    } else if (!state->open) {
      closed = key->tuple.destination_port;
    }
    key->tuple.destination_port = spare_port(&packet->tuple, round);
  }
  key->tuple.destination_port = free ? free : closed;
  return NULL;
}

/* Rewrites a request to `to`, with another source port if that one is taken, and records the
 * return path through `node`. On failure the packet is unchanged. */
static __always_inline bool translate_request(struct __sk_buff* skb, struct packet* packet,
                                              struct tuple* to, enum flow_kind kind, __be32 node) {
  struct flow_key key = key_of(packet, reversed(to), kind);
  struct flow_state* known = find_translation(packet, &key, node);
  if (known && !is_syn(packet)) {
    refresh_flow(packet, known);
    if (is_last(packet)) close_flow(&key, known);
  } else {
    if (packet->form != form_plain || !key.tuple.destination_port) return false;
    struct flow_state state = {};
    state.translation = (struct translation){packet->tuple, node};
    if (!begin_flow(packet, &key, &state, known ? BPF_ANY : BPF_NOEXIST)) return false;
  }
  to->source_port = key.tuple.destination_port;
  rewrite(skb, packet, to);
  return true;
}

/* If the packet replies to a translated request, undoes the translation and sets `node`. */
static __always_inline bool translate_reply(struct __sk_buff* skb, struct packet* packet,
                                            enum flow_kind kind, __be32* node) {
  const struct flow_key key = key_of(packet, packet->tuple, kind);
  struct flow_state* state = find_flow(&key);
  if (!state) return false;
  /* A handshake that we didn't translate: a direct connection now uses this tuple. */
  if (is_syn(packet) ||
      (is_syn_ack(packet) && bpf_ntohl(packet->acknowledged) - state->stamp > syn_data_bytes_max)) {
    forget_flow(&key);
    return false;
  }
  struct tuple to = reversed(&state->translation.request);
  *node = state->translation.node;
  refresh_flow(packet, state);
  if (packet->flags & tcp_rst) close_flow(&key, state);
  rewrite(skb, packet, &to);
  return true;
}

#endif
