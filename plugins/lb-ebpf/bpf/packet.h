/* Reading and rewriting IPv4 packets.
 *
 * parse() gives every packet the tuple of the flow that it belongs to, so that the programs need
 * no special paths. A later fragment gets the ports of its first fragment. An ICMP error gets the
 * reverse of the tuple that it quotes. rewrite() knows where each form keeps its tuple.
 *
 * Packets with IP options, and fragments that overtake their first fragment, are not recognised.
 *
 * Every loop in these programs is unrolled. Linux 6.1's verifier may reject a loop, depending on
 * how the compiler ordered its blocks ("back-edge from insn").
 * SPDX-License-Identifier: (GPL-2.0 OR BSD-2-Clause) */
#ifndef SKEP_LB_EBPF_PACKET_H
#define SKEP_LB_EBPF_PACKET_H

#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/pkt_cls.h>
#include <linux/tcp.h>
#include <linux/udp.h>
#include <stdbool.h>
#include <stddef.h>
/* These need the kernel's types. */
#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "layout.h"

/* The driver creates all maps and chooses their sizes; a program only names those it uses. */
#define SKEP_MAP(name, kind, key_type, value_type) \
  struct {                                         \
    __uint(type, BPF_MAP_TYPE_##kind);             \
    __uint(key_size, sizeof(key_type));            \
    __uint(value_size, sizeof(value_type));        \
  } name SEC(".maps")

/* Marks a large function, which must be global. The verifier checks a static function again for
 * each path that leads to it, which takes seconds on Linux 6.1. It checks a global function once,
 * and assumes that its pointers may be null. */
#define SKEP_VERIFIED_ONCE __noinline

/* Writes to an LRU map; `flags` are those of bpf_map_update_elem(). Returns whether it did.
 *
 * The kernel evicts entries that were never looked up before all others, however young they are
 * (kernel/bpf/bpf_lru_list.c). In a table full of finished flows, those are the flows that wait for
 * their first reply. The lookup here makes a new entry the last to go. */
static __always_inline bool write_lru(void* map, const void* key, const void* value, __u64 flags) {
  if (bpf_map_update_elem(map, key, value, flags)) return false;
  bpf_map_lookup_elem(map, key);
  return true;
}

/* Addresses and IP id of a fragmented datagram -> its tuple. */
SKEP_MAP(fragments, LRU_HASH, struct flow_key, struct tuple);

enum { pass = TC_ACT_UNSPEC, drop = TC_ACT_SHOT };
enum { tcp_fin = 0x01, tcp_syn = 0x02, tcp_rst = 0x04, tcp_ack = 0x10, tcp_flags_at = 13 };
enum { ip_more_fragments = 0x2000, ip_fragment_offset = 0x1fff };
enum { icmp_unreachable = 3, icmp_time_exceeded = 11, icmp_checksum_at = 2, icmp_bytes = 8 };
enum { option_end = 0, option_padding = 1, option_segment_size = 2, options_searched = 6 };
enum form { form_plain, form_later_fragment, form_error };

struct packet {
  struct tuple tuple;
  __u32 scope;
  __u32 ip_at; /* the IP header's offset; 0 on devices without a link header */
  __u32 sequence;
  __be32 acknowledged;
  __u32
      passed_from; /* a request that has passed the node's firewall: the device by which it came */
  __u8 protocol;
  __u8 form;
  __u8 flags; /* of TCP */
  __u8 tcp_bytes;
  __u8 half_open;      /* a reply whose translation is half-open */
  __u8 known_only;     /* a request that may not begin a flow */
  __u8 from_container; /* a request from one of the node's bridges */
  __u8 published;      /* a request to a published port */
};

static __always_inline bool is_syn(const struct packet* packet) {
  return (packet->flags & (tcp_syn | tcp_ack)) == tcp_syn;
}

static __always_inline bool is_syn_ack(const struct packet* packet) {
  return (packet->flags & (tcp_syn | tcp_ack)) == (tcp_syn | tcp_ack);
}

static __always_inline bool is_last(const struct packet* packet) {
  return packet->flags & (tcp_fin | tcp_rst);
}

static __always_inline struct tuple reversed(const struct tuple* tuple) {
  return (struct tuple){tuple->destination, tuple->source, tuple->destination_port,
                        tuple->source_port};
}

/* A pointer into the packet, valid until the next change by a helper; NULL if it is too short. This
 * is much cheaper than copying through bpf_skb_load_bytes() and bpf_skb_store_bytes(). */
static __always_inline void* bytes_at(struct __sk_buff* skb, __u8 at, __u32 bytes) {
  void* start = (void*)(long)*(volatile __u32*)&skb->data + at;
  return start + bytes <= (void*)(long)*(volatile __u32*)&skb->data_end ? start : NULL;
}

/* Like bytes_at(), but first pulls the bytes into the packet's linear part if necessary. */
static __always_inline const void* header_at(struct __sk_buff* skb, __u8 at, __u32 bytes) {
  const void* header = bytes_at(skb, at, bytes);
  if (header) return header;
  return bpf_skb_pull_data(skb, at + bytes) ? NULL : bytes_at(skb, at, bytes);
}

static __always_inline bool parse_error(struct __sk_buff* skb, struct packet* packet) {
  struct {
    __u8 header[icmp_bytes];
    struct iphdr ip;
    __be16 ports[2];
  } error;
  const __u32* bytes = header_at(skb, packet->ip_at + sizeof(struct iphdr), sizeof error);
  if (!bytes) return false;
  __builtin_memcpy(&error, bytes, sizeof error);
  if (error.header[0] != icmp_unreachable && error.header[0] != icmp_time_exceeded) return false;
  if (error.ip.ihl != 5 || error.ip.saddr != packet->tuple.destination) return false;
  packet->tuple = (struct tuple){error.ip.daddr, error.ip.saddr, error.ports[1], error.ports[0]};
  packet->protocol = error.ip.protocol;
  packet->form = form_error;
  return true;
}

static __always_inline bool parse_ports(struct __sk_buff* skb, struct packet* packet) {
  const __u8 at = packet->ip_at + sizeof(struct iphdr);
  if (packet->protocol == IPPROTO_UDP) {
    const struct udphdr* udp = header_at(skb, at, sizeof *udp);
    if (!udp) return false;
    packet->tuple.source_port = udp->source;
    packet->tuple.destination_port = udp->dest;
    return true;
  }
  const struct tcphdr* tcp = header_at(skb, at, sizeof *tcp);
  if (!tcp) return false;
  packet->tuple.source_port = tcp->source;
  packet->tuple.destination_port = tcp->dest;
  packet->sequence = bpf_ntohl(tcp->seq);
  packet->acknowledged = tcp->ack_seq;
  packet->tcp_bytes = tcp->doff * 4;
  packet->flags = ((const __u8*)tcp)[tcp_flags_at];
  return true;
}

/* Requires: scope and ip_at are set, the rest is zero. Returns false if the packet isn't part of
 * a TCP or UDP flow. */
static __always_inline bool parse(struct __sk_buff* skb, struct packet* packet) {
  if (skb->protocol != bpf_htons(ETH_P_IP)) return false;
  const struct iphdr* header = header_at(skb, packet->ip_at, sizeof *header);
  if (!header || header->ihl != 5) return false;
  const struct iphdr ip = *header;
  packet->tuple.source = ip.saddr;
  packet->tuple.destination = ip.daddr;
  packet->protocol = ip.protocol;
  const struct flow_key datagram = {{ip.saddr, ip.daddr, ip.id}, packet->scope, ip.protocol};
  if (ip.frag_off & bpf_htons(ip_fragment_offset)) {
    const struct tuple* first = bpf_map_lookup_elem(&fragments, &datagram);
    if (!first) return false;
    packet->tuple = *first;
    packet->form = form_later_fragment;
    return true;
  }
  if (ip.protocol == IPPROTO_ICMP) return parse_error(skb, packet);
  if (ip.protocol != IPPROTO_TCP && ip.protocol != IPPROTO_UDP) return false;
  if (!parse_ports(skb, packet)) return false;
  if (ip.frag_off & bpf_htons(ip_more_fragments)) {
    write_lru(&fragments, &datagram, &packet->tuple, BPF_ANY);
  }
  return true;
}

/* For a first fragment that goes to the node's stack: parse() then leaves the later ones to it too. */
static __always_inline void forget_fragments(struct __sk_buff* skb, const struct packet* packet) {
  const struct iphdr* ip = header_at(skb, packet->ip_at, sizeof *ip);
  if (!ip || !(ip->frag_off & bpf_htons(ip_more_fragments))) return;
  const struct flow_key datagram = {{ip->saddr, ip->daddr, ip->id}, packet->scope, ip->protocol};
  bpf_map_delete_elem(&fragments, &datagram);
}

/* The ones' complement sum of the 16-bit parts (RFC 1071). Requires: sum < 2^47. */
static __always_inline __u16 folded(__u64 sum) {
  for (int i = 0; i < 3; ++i) sum = (sum & 0xffff) + (sum >> 16);
  return sum;
}

/* Replaces both addresses of the IP header at `at`. Returns the change of a checksum over them. */
static __always_inline __u32 set_addresses(struct __sk_buff* skb, __u32 at, struct tuple* from,
                                           struct tuple* to) {
  const __u32 change =
      folded((__u64)~from->source + ~from->destination + to->source + to->destination);
  struct iphdr* ip = bytes_at(skb, at, sizeof *ip);
  if (!ip) return 0;
  ip->check = ~folded((__u64)(__u16)~ip->check + change);
  ip->saddr = to->source;
  ip->daddr = to->destination;
  return change;
}

static __always_inline __be32 ports_of(const struct tuple* tuple) {
  return *(const __be32*)&tuple->source_port;
}

static __always_inline void rewrite_error(struct __sk_buff* skb, struct packet* packet,
                                          struct tuple* to) {
  const __u32 icmp_at = packet->ip_at + sizeof(struct iphdr);
  const __u32 quote_at = icmp_at + icmp_bytes;
  struct tuple before = reversed(&packet->tuple);
  struct tuple after = reversed(to);
  /* The quoted addresses and the quoted IP checksum cancel out in the ICMP checksum. */
  set_addresses(skb, quote_at, &before, &after);
  bpf_l4_csum_replace(skb, icmp_at + icmp_checksum_at, ports_of(&before), ports_of(&after), 4);
  bpf_skb_store_bytes(skb, quote_at + sizeof(struct iphdr), &after.source_port, 4, 0);
  /* The error appears to come from the peer: a router's address may mean nothing to the
   * receiver. */
  bpf_skb_load_bytes(skb, packet->ip_at + offsetof(struct iphdr, saddr), &before, 8);
  set_addresses(skb, packet->ip_at, &before, to);
}

/* Gives the packet another tuple, and corrects its checksums. */
static __always_inline void rewrite(struct __sk_buff* skb, struct packet* packet,
                                    struct tuple* to) {
  if (packet->form == form_error) {
    rewrite_error(skb, packet, to);
  } else if (packet->form == form_later_fragment) {
    set_addresses(skb, packet->ip_at, &packet->tuple, to);
  } else {
    const bool udp = packet->protocol == IPPROTO_UDP;
    const __u32 at = packet->ip_at + sizeof(struct iphdr);
    const __u32 sum_at =
        at + (udp ? offsetof(struct udphdr, check) : offsetof(struct tcphdr, check));
    const __u32 optional = udp ? BPF_F_MARK_MANGLED_0 : 0;
    const __u32 change = set_addresses(skb, packet->ip_at, &packet->tuple, to);
    bpf_l4_csum_replace(skb, sum_at, 0, change, optional | BPF_F_PSEUDO_HDR);
    bpf_l4_csum_replace(skb, sum_at, ports_of(&packet->tuple), ports_of(to), optional | 4);
    __be32* ports = bytes_at(skb, at, sizeof *ports);
    if (ports) *ports = ports_of(to);
  }
  packet->tuple = *to;
}

/* Lowers the segment size that a SYN announces. */
static __always_inline void clamp_segments(struct __sk_buff* skb, const struct packet* packet,
                                           __u16 bytes_max) {
  if (!(packet->flags & tcp_syn)) return;
  const __u32 tcp_at = packet->ip_at + sizeof(struct iphdr);
  struct {
    __u8 kind, bytes;
    __be16 value;
  } option;
  __u32 at = sizeof(struct tcphdr);
#pragma unroll
  for (int i = 0; i <= options_searched; ++i) {
    if (i == options_searched || at + sizeof option > packet->tcp_bytes) return;
    if (bpf_skb_load_bytes(skb, tcp_at + at, &option, sizeof option)) return;
    if (option.kind == option_end) return;
    if (option.kind == option_segment_size) break;
    at += option.kind == option_padding ? 1 : option.bytes;
  }
  if (bpf_ntohs(option.value) <= bytes_max) return;
  __be16 value = bpf_htons(bytes_max);
  bpf_skb_store_bytes(skb, tcp_at + at + 2, &value, sizeof value, 0);
  if (at & 1) { /* The checksum adds aligned pairs of bytes. */
    option.value = __builtin_bswap16(option.value);
    value = __builtin_bswap16(value);
  }
  bpf_l4_csum_replace(skb, tcp_at + offsetof(struct tcphdr, check), option.value, value, 2);
}

#endif
