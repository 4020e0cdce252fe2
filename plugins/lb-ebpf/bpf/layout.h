/* The keys and values of the maps that the driver and its kernel programs share.
 *
 * Addresses and ports are in network byte order. No struct has implicit padding, because the kernel
 * compares keys byte by byte.
 *
 * The flow tables are handed from one version of the driver to the next, so the layouts of flow_key
 * and flow_state are frozen. All other maps are rebuilt at each start and may change freely.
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
  struct backend_key key;
  __be32 acknowledged; /* the client's last ACK: the sequence number at which it accepts a reset */
  __u16 retries;       /* of the SYN */
  __u16 answered;      /* a SYN-ACK has passed since the last SYN */
};

struct translation {
  struct tuple request;
  __be32 node; /* the node that the client contacted */
};

struct flow_state {
  union {
    struct choice choice;
    struct translation translation;
  };
  __u32 stamp; /* TCP: the SYN's sequence number; UDP: the time of the last packet, in seconds */
  __u32 open;  /* a TCP connection that the client has not closed */
};

/* Whether a virtual IP has ever led to this backend port. Handed to the next driver with the
 * flow tables. */
struct port_flags {
  __u8 used[65536];
};

/* A published port has no address; an entry with one excepts that address. A virtual IP for all ports has no port and no protocol. */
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
  __be32 address;   /* of a published port: the node's only one at which it answers; 0: all */
  __u32 unused;
};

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

/* Per-scope settings. Overlays use only `scope` and `tunnel_index`. */
struct settings {
  __u32 scope;
  __be32 node;
  __be32 local_source; /* how backends see clients on this node */
  __be32 bridge_address;
  __be32 bridge_mask;
  __u32 bridge_index;
  __u32 tunnel_index;
  __u32 segment_bytes_max;
};

#endif
