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

/* In the order of an IPv4 packet without options. */
struct tuple {
  __be32 source;
  __be32 destination;
  __be16 source_port;
  __be16 destination_port;
};

enum flow_kind {
  flow_choice = 1, /* a request as the client sent it -> its backend */
  flow_reply = 2,  /* a reply as the backend sends it -> the request before translation */
  flow_local = 3,  /* the same for the source translation of clients on the node itself */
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

/* Identifies an extra entry whose `port` is a backend's own target for one frontend. The backend's
 * main entry is the same for all frontends, so its flows survive when the targets change. */
static inline __u64 own_target_id(__u32 backend, __be16 port, __u16 protocol) {
  return (__u64)protocol << 48 | (__u64)port << 32 | backend;
}

struct choice {
  __u64 service;
  __u32 backend;
  __u32 device;        /* by which the client's last packet came */
  __be32 acknowledged; /* the client's last ACK: the sequence number at which it accepts a reset */
  __u16 retries;       /* of the SYN */
  __u16 answered;      /* a SYN-ACK has passed since the last SYN */
};

struct translation {
  struct tuple request;
  __be32 node; /* the node that the client contacted */
};

/* Each phase has its own table (flows.h). `phase_excess` is only a table: its flows are open. */
enum flow_phase { phase_brief, phase_open, phase_half_open, phase_excess, flow_phases };

struct flow_state {
  union {
    struct choice choice;
    struct translation translation;
  };
  /* TCP: the SYN's sequence number, and the client's latest once the flow is open. UDP: the time of
   * the last packet, in seconds. */
  __u32 stamp;
  __u32 phase;
};

/* Times are the kernel's monotonic nanoseconds shifted to units of 1.07 s, which avoids a
 * division. */
enum { seconds_shift = 30, half_open_s_max = 60, udp_idle_s_max = 120 /* as in conntrack */ };

struct half_open {
  struct flow_state state;
  __u32 seen_s;
  __u32 proof;      /* the lowest acknowledgement that shows that the client got the last reply */
  __u32 proof_span; /* how many numbers from there on show it; 0 before the first reply */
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
  __s32 room;    /* entries that may still come, in any period, before one might be evicted */
  __u32 crowded; /* `room` has been negative at some time */
};

/* Whether a virtual IP has ever led to this backend port. Handed to the next driver with the
 * flow tables. */
struct port_flags {
  __u8 used[65536];
};

/* The key of a published port has no address; a key with an address excludes that address from the
 * port. The key of a virtual IP for all ports has no port and no protocol. */
struct frontend_key {
  __u32 scope;
  __be32 address;
  __be16 port;
  __u16 protocol;
};

struct frontend {
  __u64 service;
  __u64 table;      /* of its pages: `service`, unless a backend is draining for this port only */
  __u32 slots;      /* size of the Maglev table; 0 without active backends */
  __be16 target;    /* 0: the port that the client asked for */
  __u8 by_port;     /* this entry only marks a virtual IP, whose ports have their own entries */
  __u8 own_targets; /* some backend has its own target for this port */
  __be32 address;   /* the only address at which a published port answers; 0: all */
  __u32 limited;    /* only clients in the ranges of `service` may use it */
};

/* A port of a container on this node, to which a published port leads. The map's value is the
 * task's owner id in the trie, which has the ranges that the container reaches through its
 * overlays. A port that answers at one address has `node_only` added to its protocol: no other node
 * may use it. */
enum { node_only = 0x100 };

struct target_key {
  __be32 address;
  __be16 port;
  __u16 protocol;
};

/* A range of addresses in a trie that many owners share. Its value is the length of its prefix, so
 * that a lookup tells the entry itself from a wider one. */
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
  __be16 port; /* 0: the frontend's target */
  __u8 mac[6];
  __u64 id;          /* as in its key */
  __s64 connections; /* counted by the programs; too high when flows were evicted */
};

/* The MACs that an overlay has seen on other nodes. Each has one slot, by its last two bytes. */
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
  __be32 local_source; /* how backends see clients on this node */
  __be32 bridge_address;
  __be32 bridge_mask;
  __u32 bridge_index;
  __u32 tunnel_index;
  __u32 tunnel_port; /* in host byte order; the overlays have the one before it */
  __u32 segment_bytes_max;
  __u32 bridge_mtu;
  __u32 user_bridges; /* how many there are; 0 saves a lookup */
};

#endif
