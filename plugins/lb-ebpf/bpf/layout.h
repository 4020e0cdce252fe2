/* The keys and values of the maps that the driver and its kernel programs share.
 *
 * Addresses and ports are in network byte order. No struct has implicit padding, because the kernel
 * compares keys byte by byte.
 *
 * The flow tables are handed from one version of the driver to the next, so the layouts of
 * flow_key, flow_state, half_open and flow_counts are frozen. All other maps are rebuilt at each
 * start and may change freely.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_LB_EBPF_LAYOUT_H
#define SKEP_LB_EBPF_LAYOUT_H

#include <linux/types.h>

/* A flow's addresses and ports, in the order that they have in an IPv4 packet without options. */
struct tuple {
  __be32 source;
  __be32 destination;
  __be16 source_port;
  __be16 destination_port;
};

enum flow_kind {
  flow_choice = 1, /* a request as the client sent it -> its backend */
  flow_reply = 2,  /* a reply as the backend sends it -> the request before translation */
  flow_local = 3,  /* like flow_reply, for the source translation of local clients */
};

struct flow_key {
  struct tuple tuple;
  __u32 scope;
  __u16 protocol;
  __u16 kind;
};

struct backend_key {
  __u64 service;
  __u64 backend; /* 32 bits, or own_target_id(); 0 is no backend */
};

/* The key of an extra entry in the `backends` map, whose `port` overrides the target port for one
 * backend and one service port. The backend's main entry is the same for all ports, so its flows
 * survive when target ports change. */
static inline __u64 own_target_id(__u32 backend, __be16 port, __u16 protocol) {
  return (__u64)protocol << 48 | (__u64)port << 32 | backend;
}

struct choice {
  __u64 service;
  __u32 backend;
  __u32 device;        /* the interface on which the client's last packet arrived */
  __be32 acknowledged; /* the client's last ACK: the sequence number at which it accepts a reset */
  __u16 retries;       /* how often the SYN was retransmitted without an answer */
  __u16 answered;      /* a SYN-ACK has passed since the last SYN */
};

struct translation {
  struct tuple request;
  __be32 node; /* the node that the client contacted */
};

/* Selects one of the flow tables (flows.h). No flow's state has `phase_excess`: that value names
 * the overflow table for open flows. */
enum flow_phase { phase_brief, phase_open, phase_half_open, phase_excess, flow_phases };

struct flow_state {
  union {
    struct choice choice;
    struct translation translation;
  };
  /* TCP: the SYN's sequence number, and the client's latest once the flow is open. UDP: the time of
   * the last packet, in seconds. */
  __u32 stamp;
  __u16 phase;
  __u16 used_s; /* in `phase_brief`: the low bits of the time of the last packet */
};

/* Times are the kernel's monotonic nanoseconds shifted to units of 1.07 s, which avoids a
 * division. */
enum { seconds_shift = 30, half_open_s_max = 60, udp_idle_s_max = 120 /* as in conntrack */ };

struct half_open {
  struct flow_state state;
  __u32 seen_s;
  __u32 proof;      /* the lowest acknowledgement that shows that the client got the last reply */
  __u32 proof_span; /* how many ACK numbers from `proof` on are valid; 0 before the first reply */
  __u32 reopens;    /* the same client has a closed flow with this key */
};

/* Entries that were added to and deleted from each table. The kernel doesn't report evictions: they
 * are the entries that were added and not deleted, but are missing. The programs count in one
 * element of the map, the driver in the other. */
enum { counted_by_programs, counted_by_driver, counters };

struct flow_counts {
  __u64 added[flow_phases];
  __u64 deleted[flow_phases];
};

/* How far the table of open flows has grown in one period, for all clients or for one. */
struct growth {
  __s32 entries;
  __u32 period;
  /* The remaining fields are used only in the total for all clients. The driver sets their first
   * values. */
  __s32 entries_max;
  __s32 room;    /* how many more entries fit before one might be evicted */
  __u32 crowded; /* `room` has been negative at some time */
};

/* For each backend port, whether a request to a virtual IP was ever sent to it. Survives a restart
 * of the driver, like the flow tables. */
struct port_flags {
  __u8 used[65536];
};

/* Identifies a frontend: a published port or a virtual IP. A published port's key has address 0; an
 * extra key with an address exempts that address from balancing. A virtual IP that balances all
 * ports has port and protocol 0. */
struct frontend_key {
  __u32 scope;
  __be32 address;
  __be16 port;
  __u16 protocol;
};

struct frontend {
  __u64 service;
  __u64 table;      /* Maglev table id: `service`, unless a backend drains for this port only */
  __u32 slots;      /* size of the Maglev table; 0 without active backends */
  __be16 target;    /* 0: the port that the client asked for */
  __u8 by_port;     /* this entry only marks a virtual IP, whose ports have their own entries */
  __u8 own_targets; /* some backend overrides `target` */
  __be32 address;   /* the only address at which a published port answers; 0: all */
  __u16 limited;    /* only clients in the ranges of `service` may use it */
  __u16 heeds_firewall;
};

/* The priority of a packet on its way through the node's firewall (sdk/net/firewall_tags.hpp). */
enum { firewall_tag = 0x736b6665 };

/* The `targets` map lists the local container ports behind published ports. Its value is the task's
 * range_key::owner, under which the trie has the subnets of the task's overlays. If a port is
 * published at one address only, `node_only` is added to the key's protocol, so that other nodes
 * can't use it. */
enum { node_only = 0x100 };

struct target_key {
  __be32 address;
  __be16 port;
  __u16 protocol;
};

/* One prefix trie holds many sets of address ranges, and `owner` selects the set. An entry's value
 * is its prefix length, so that a lookup can tell an exact match from a wider range. */
enum { owner_bits = 64, address_bits = 32, node_owner = 0, bridges_owner = 1 };

struct range_key {
  __u32 bits; /* owner_bits, and the length of the prefix */
  __u64 owner;
  __be32 address;
} __attribute__((packed, aligned(4)));

/* A Maglev table is stored in pages. With the kernel's own header a page fits into 4 KiB. */
enum { page_slots = 997 };

struct page_key {
  __u64 table;
  __u64 number;
};

struct slot_page {
  __u32 backends[page_slots];
};

struct backend {
  __be32 address;
  __be32 node; /* 0: this node, or not known */
  __be16 port; /* only in an entry under own_target_id(); 0: it doesn't serve that port */
  __u8 mac[6];
  __u64 id;          /* as in its key */
  __s64 connections; /* counted by the programs; too high when flows were evicted */
};

/* The size of an overlay's cache of MACs on other nodes, indexed by a MAC's last two bytes. */
enum { remote_slots = 1024 };

static inline __u32 remote_slot(const void* mac) {
  const __u8* bytes = (const __u8*)mac;
  return (__u32)(bytes[4] << 8 | bytes[5]) % remote_slots;
}

/* The devices that aren't ordinary uplinks: those without a link header (tun, WireGuard), and the
 * user-defined bridges. */
enum link_kind { link_bare = 1, link_bridge };

/* Per-scope settings. Overlays use only `scope` and `tunnel_index`. */
struct settings {
  __u32 scope;
  __be32 node;
  __be32 local_source; /* the source address that backends see for clients on this node */
  __be32 bridge_address;
  __be32 bridge_mask;
  __u32 bridge_index;
  __u32 tunnel_index;
  __u32 tunnel_port; /* UDP, in host byte order; overlays use this port minus 1 */
  __u32 segment_bytes_max;
  __u32 bridge_mtu;
  __u32 user_bridges; /* the count of user-defined bridges; 0 saves a lookup */
};

#endif
