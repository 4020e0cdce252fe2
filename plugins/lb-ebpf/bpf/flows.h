/* The eBPF balancer's connection tracking, and the address translation that is built on it.
 *
 * There are four tables, and each evicts its least recently used entry when full.
 * - A TCP flow begins in `half_open_flows`, whatever its first packet is, and expires there.
 * - It moves to `open_flows`, and never times out, once the client has acknowledged a reply's
 *   sequence number. A sender of forged packets doesn't see that number, so no flood evicts a
 *   connection. Nor does it know the client's own number, which is needed to change an open flow.
 * - Complete handshakes are cheap too. So `open_flows` may grow only slowly, and for one client
 *   more slowly still. Further connections are in `excess_flows`, and can only evict each other.
 * - Closed connections and UDP flows are in `brief_flows`, so they don't evict an idle connection.
 *   The driver evicts the longest idle of them before that table is full.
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
SKEP_MAP(excess_flows, LRU_HASH, struct flow_key, struct flow_state);
SKEP_MAP(brief_flows, LRU_HASH, struct flow_key, struct flow_state);
SKEP_MAP(half_open_flows, LRU_HASH, struct flow_key, struct half_open);
SKEP_MAP(flow_counts, PERCPU_ARRAY, __u32, struct flow_counts);
SKEP_MAP(total_growth, ARRAY, __u32, struct growth);
SKEP_MAP(client_growth, LRU_HASH, __u64, struct growth); /* by scope and address */

enum {
  growth_period_shift = 12, /* 73 minutes */
  clients_to_use_up_growth = 8,
  port_candidates = 8,
  spare_port_min = 1024,
  ephemeral_port_min = 32768, /* Linux's default */
  syn_data_bytes_max = 65535, /* a SYN-ACK may also acknowledge data (TCP Fast Open) */
  reply_bytes_max = 65535,
  sequence_step_max = 1 << 21, /* the largest accepted jump of a sequence number, up or down */
};

static __always_inline __u32 now_s(void) {
  return bpf_ktime_get_ns() >> seconds_shift;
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

static __always_inline void* table_of(enum flow_phase phase) {
  if (phase == phase_half_open) return &half_open_flows;
  if (phase == phase_excess) return &excess_flows;
  return phase == phase_open ? (void*)&open_flows : &brief_flows;
}

static __always_inline struct flow_counts* own_counts(void) {
  const __u32 own = counted_by_programs;
  return bpf_map_lookup_elem(&flow_counts, &own);
}

/* Returns false, and changes nothing, if the table has the key. */
static __always_inline bool add_entry(enum flow_phase phase, const struct flow_key* key,
                                      const void* value) {
  if (!write_lru(table_of(phase), key, value, BPF_NOEXIST)) return false;
  struct flow_counts* counts = own_counts();
  if (counts) ++counts->added[phase];
  return true;
}

static __always_inline bool put_entry(enum flow_phase phase, const struct flow_key* key,
                                      const void* value) {
  return add_entry(phase, key, value) || write_lru(table_of(phase), key, value, BPF_ANY);
}

static __always_inline bool delete_entry(enum flow_phase phase, const struct flow_key* key) {
  if (bpf_map_delete_elem(table_of(phase), key)) return false;
  struct flow_counts* counts = own_counts();
  if (counts) ++counts->deleted[phase];
  return true;
}

/* Adds `change` to this period's growth. Returns false instead if that would exceed `limit`. */
static __always_inline bool add_growth(struct growth* growth, __s32 change, __s32 limit) {
  const __u32 period = now_s() >> growth_period_shift;
  if (growth->period != period) {
    growth->period = period;
    growth->entries = 0;
  }
  if (change > 0 && growth->entries >= limit) return false;
  __sync_fetch_and_add(&growth->entries, change);
  return true;
}

static __always_inline struct growth* all_clients(void) {
  const __u32 only = 0;
  return bpf_map_lookup_elem(&total_growth, &only);
}

/* Counts an entry that comes to either table of open flows (1), or leaves it (-1). */
static __always_inline void count_open(__s32 change) {
  struct growth* total = all_clients();
  if (!total) return;
  __sync_fetch_and_add(&total->room, -change);
  if (total->room < 0) total->crowded = true;
}

/* Counts an entry that comes to `open_flows` (1) or leaves it (-1). Returns false if the new entry
 * would exceed a limit on growth. */
SKEP_VERIFIED_ONCE bool count_growth(const struct flow_key* key, __s32 change) {
  struct growth* total = all_clients();
  if (!key || !total) return false;
  const __u64 client = (__u64)key->scope << 32 |
                       (key->kind == flow_choice ? key->tuple.source : key->tuple.destination);
  struct growth* own = bpf_map_lookup_elem(&client_growth, &client);
  if (!own) {
    bpf_map_update_elem(&client_growth, &client, &(struct growth){}, BPF_NOEXIST);
    own = bpf_map_lookup_elem(&client_growth, &client);
  }
  const __s32 limit = total->entries_max;
  if (!own || !add_growth(own, change, (__u32)limit / clients_to_use_up_growth)) return false;
  if (add_growth(total, change, limit)) return true;
  __sync_fetch_and_add(&own->entries, -1);
  return false;
}

static __always_inline bool add_open(const struct flow_key* key, const struct flow_state* state) {
  const bool within = count_growth(key, 1);
  const bool added =
      within ? add_entry(phase_open, key, state) : add_entry(phase_excess, key, state);
  if (added) count_open(1);
  if (within && !added) count_growth(key, -1);
  return added;
}

static __always_inline bool delete_open(const struct flow_key* key) {
  if (delete_entry(phase_open, key)) {
    count_growth(key, -1);
  } else if (!delete_entry(phase_excess, key)) {
    return false;
  }
  count_open(-1);
  return true;
}

/* Finds a TCP flow that isn't closed. */
static __noinline struct flow_state* find_live_flow(const struct flow_key* key) {
  struct flow_state* state = bpf_map_lookup_elem(&open_flows, key);
  if (state) return state;
  struct half_open* half = bpf_map_lookup_elem(&half_open_flows, key);
  if (!half) return bpf_map_lookup_elem(&excess_flows, key);
  if ((__s32)(now_s() - half->seen_s) <= half_open_s_max) return &half->state;
  delete_entry(phase_half_open, key);
  return NULL;
}

static __always_inline struct flow_state* find_flow(const struct flow_key* key) {
  if (key->protocol == IPPROTO_TCP) {
    struct flow_state* state = find_live_flow(key);
    return state ? state : bpf_map_lookup_elem(&brief_flows, key);
  }
  struct flow_state* state = bpf_map_lookup_elem(&brief_flows, key);
  return state && (__s32)(now_s() - state->stamp) <= udp_idle_s_max ? state : NULL;
}

/* Keeps the flow of this packet from expiring. Returns its entry if it is half-open. */
static __always_inline struct half_open* refresh_flow(const struct flow_key* key,
                                                      struct flow_state* state) {
  if (state->phase == phase_brief) {
    const __u32 now = now_s();
    state->used_s = now;
    if (key->protocol == IPPROTO_UDP) state->stamp = now;
    return NULL;
  }
  if (state->phase != phase_half_open) return NULL;
  struct half_open* half = bpf_map_lookup_elem(&half_open_flows, key);
  if (half) half->seen_s = now_s();
  return half;
}

/* Stores `flow->state` for a flow that begins with this packet. It replaces `known`, the existing
 * entry for the key, if any. An open flow stays open. */
static __always_inline bool begin_flow(const struct packet* packet, const struct flow_key* key,
                                       struct half_open* flow, struct flow_state* known) {
  if (packet->protocol != IPPROTO_TCP) {
    flow->state.stamp = now_s();
    flow->state.used_s = flow->state.stamp;
    return put_entry(phase_brief, key, &flow->state);
  }
  flow->state.stamp = packet->sequence;
  if (known && known->phase != phase_brief) {
    flow->state.phase = known->phase;
    *known = flow->state;
    refresh_flow(key, known);
    return true;
  }
  flow->state.phase = phase_half_open;
  flow->seen_s = now_s();
  return add_entry(phase_half_open, key, flow);
}

/* Returns whether this call closed an open connection. `state` is invalid then. */
static __always_inline bool close_flow(const struct flow_key* key, struct flow_state* state) {
  if (state->phase != phase_open) return false;
  state->phase = phase_brief;
  state->used_s = now_s();
  /* In this order find_flow() on another CPU sees at least one of the two entries. */
  put_entry(phase_brief, key, state);
  return delete_open(key);
}

static __always_inline void forget_flow(const struct flow_key* key) {
  delete_open(key);
  delete_entry(phase_half_open, key);
  delete_entry(phase_brief, key);
}

/* Updates an existing flow for a request. Returns the change in the number of open connections;
 * unless that is 0, `state` is invalid. */
static __always_inline int follow_request(const struct packet* packet, const struct flow_key* key,
                                          struct flow_state* state) {
  struct half_open* half = refresh_flow(key, state);
  if (state->phase == phase_open) {
    const __u32 step = packet->sequence - state->stamp + sequence_step_max;
    if (packet->form != form_plain || step > 2 * sequence_step_max) return 0;
    state->stamp = packet->sequence;
    return is_last(packet) ? -close_flow(key, state) : 0;
  }
  if (!half || is_last(packet) || !(packet->flags & tcp_ack)) return 0;
  if (bpf_ntohl(packet->acknowledged) - half->proof >= half->proof_span) return 0;
  half->state.phase = phase_open;
  half->state.stamp = packet->sequence;
  const bool opened = add_open(key, &half->state);
  delete_entry(phase_half_open, key);
  return opened;
}

/* Updates a flow for a reply, and records which ACK would prove that the client received it. A
 * reset is no basis for that proof, because the client chose its sequence number. */
static __always_inline void follow_reply(const struct packet* packet, const struct flow_key* key,
                                         struct flow_state* state) {
  struct half_open* half = refresh_flow(key, state);
  /* The backend has accepted a new connection with the tuple of a connection that was never
   * closed. */
  if (state->phase == phase_open && is_syn_ack(packet))
    state->stamp = bpf_ntohl(packet->acknowledged);
  if (!half || (packet->flags & (tcp_ack | tcp_rst)) != tcp_ack) return;
  const bool syn = packet->flags & tcp_syn;
  if (syn && half->reopens) delete_entry(phase_brief, key);
  half->proof = packet->sequence + syn;
  half->proof_span = syn ? 1 : reply_bytes_max + 1;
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

/* A candidate for a translated source port. A UDP flow gets all that its backend sends to that
 * address and port. The address may be a node's, so the port must not be that of a server there. */
static __always_inline __be16 spare_port(const struct packet* packet, __u32 round) {
  const __u16 high = (packet->published & (packet->protocol == IPPROTO_UDP)) * ephemeral_port_min;
  return bpf_htons(high + spare_port_min +
                   hash_of(&packet->tuple, round) % (ephemeral_port_min - spare_port_min));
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
    struct flow_state* state = skip_closed ? find_live_flow(key) : find_flow(key);
    if (!state) {
      if (!free) free = key->tuple.destination_port;
      if (is_syn(packet)) break;
    } else if (translates(state, &packet->tuple, node)) {
      return state;
    } else if (state->phase == phase_brief) {
      closed = key->tuple.destination_port;
    }
    key->tuple.destination_port = spare_port(packet, round);
  }
  key->tuple.destination_port = free ? free : closed;
  return NULL;
}

/* Rewrites a request to `to`, with another source port if that one is taken, and records the
 * return path through `node`. On failure the packet is unchanged. */
SKEP_VERIFIED_ONCE bool translate_request(struct __sk_buff* skb, struct packet* packet,
                                          struct tuple* to, enum flow_kind kind, __be32 node) {
  if (!packet || !to) return false;
  struct flow_key key = key_of(packet, reversed(to), kind);
  struct flow_state* known = find_translation(packet, &key, node);
  if (known && (!is_syn(packet) || known->phase == phase_open)) {
    follow_request(packet, &key, known);
  } else {
    if (packet->form != form_plain || packet->known_only || !key.tuple.destination_port)
      return false;
    /* If the client has a closed flow with this key, keep it until a SYN-ACK comes: the backend may
     * still have that connection, and this SYN may be forged. */
    struct half_open flow = {.reopens = known != NULL};
    flow.state.translation = (struct translation){packet->tuple, node};
    if (!begin_flow(packet, &key, &flow, known)) return false;
    /* Delete another client's closed flow: it would get the replies if the new one were evicted. */
    if (!known && node && packet->protocol == IPPROTO_TCP) delete_entry(phase_brief, &key);
  }
  to->source_port = key.tuple.destination_port;
  rewrite(skb, packet, to);
  return true;
}

/* Whether a reply to a published port's new flow belongs to an earlier connection, whose entry was
 * evicted. Clients that share an address, such as a node's, could otherwise take over each other's
 * connections. The new flow then gives its port up, and its next packet gets another. */
static __always_inline bool is_for_predecessor(const struct packet* packet,
                                               const struct flow_key* key) {
  if (packet->form == form_error || packet->flags & (tcp_syn | tcp_rst)) return false;
  struct half_open* flow = bpf_map_lookup_elem(&half_open_flows, key);
  const struct growth* total = all_clients();
  if (!flow || flow->proof_span || flow->reopens || !total) return false;
  struct translation* translation = &flow->state.translation;
  if (!translation->node) return false;
  /* A client whose handshake was evicted by a SYN flood may go on, if it knows its sequence number.
   * That is refused once open connections may have been evicted (`crowded`), because an attacker
   * would have time to guess the number of one. */
  const bool fits = bpf_ntohl(packet->acknowledged) - flow->state.stamp <= syn_data_bytes_max;
  if (fits && translation->request.source && !total->crowded) return false;
  translation->request = (struct tuple){};
  return true;
}

/* If the packet replies to a translated request, undoes the translation and sets `node`. `node` is
 * 0 for a published port's reply that must be dropped. */
SKEP_VERIFIED_ONCE bool translate_reply(struct __sk_buff* skb, struct packet* packet,
                                        enum flow_kind kind, __be32* node) {
  if (!packet || !node) return false;
  const struct flow_key key = key_of(packet, packet->tuple, kind);
  struct flow_state* state = find_flow(&key);
  if (!state) return false;
  /* A handshake that we didn't translate: a direct connection now uses this tuple. */
  if (is_syn(packet) || (is_syn_ack(packet) && state->phase != phase_open &&
                         bpf_ntohl(packet->acknowledged) - state->stamp > syn_data_bytes_max)) {
    forget_flow(&key);
    return false;
  }
  *node = 0;
  if (state->phase == phase_half_open && is_for_predecessor(packet, &key)) return true;
  struct tuple to = reversed(&state->translation.request);
  *node = state->translation.node;
  packet->half_open = state->phase == phase_half_open;
  follow_reply(packet, &key, state);
  if (packet->flags & tcp_rst) close_flow(&key, state);
  rewrite(skb, packet, &to);
  return true;
}

#endif
