/* The contract between skep and a driver: the part that every kind of driver shares.
 *
 * A driver is one shared object (.so), written in any language that can export a C symbol. It
 * exports exactly one function, skep_plugin_query, which returns a static descriptor. It also
 * carries an ELF note with the same identity, so that a host can refuse a file before any of its
 * code runs.
 *
 * Every operation of every kind has the same signature, skep_call. It takes a UTF-8 JSON
 * document. The driver returns a JSON document or an error through host->complete: exactly once,
 * from any thread, during the call or later. Before that, streams call host->emit for each item.
 * Each operation's documents are described next to it in volume.h, network.h, ..., in the notation
 * below. Unknown fields must be ignored, absent fields have their default, and a null field counts
 * as absent. A later host sends a new field that must not be ignored, or a new value of a choice,
 * only to a driver that announces it with a capability.
 *
 * Evolution: every struct that can grow begins with its own size, and fields are only ever
 * appended. A caller tests the size and the pointer (SKEP_HAS) before using a field that is
 * optional or newer than 1.0. Fields named "reserved" must be 0. Only integers, pointers and these
 * structs cross the boundary. No exception may cross it. Neither side frees the other's memory:
 * unless stated otherwise, strings are borrowed until the function that gets them returns. So a
 * driver that completes an operation later must copy its request.
 *
 * Idempotency: an operation is identified by the id that the host chose. The same id with the
 * same arguments succeeds with the same reply, however often it is repeated and whatever crashed
 * in between. The same id with different arguments fails with SKEP_E_EXISTS (when creating) or
 * SKEP_E_PRECONDITION (when changing). Unless stated otherwise, removing something that doesn't
 * exist succeeds, and an operation's deadline is 30 s.
 *
 * Secrets are passed in dedicated request fields, "secrets" and "auth". Neither side logs them, and
 * the driver discards them after the call.
 *
 * Tags: [any-thread] may be called from any thread. [host-worker] is called on a host thread
 * that may block; calls that change the same object never overlap. [init] is called once for each
 * instance, while no other call of that instance runs.
 *
 * Concurrency: calls for different objects may always overlap. Calls that change the same object
 * (create, start, stop, remove; endpoint_create, join, leave, ...) run one at a time, in the
 * order the host made them. Reads (inspect, list, stats, check), waits, streams and signals may
 * arrive at any time, even during such a call, because `kill` must get through while a `stop`
 * with a long grace period is in progress. The ordering applies only while the driver's function
 * runs: a call that returned SKEP_PENDING no longer delays the next one for its object.
 *
 * A driver that is built with these headers loads in every skep 1.x (docs/drivers/abi.md). Names
 * that end in an underscore are internal.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_ABI_H
#define SKEP_ABI_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define SKEP_ABI_MAJOR 1
#define SKEP_ABI_MINOR 1

/* The lowest host minor version that the driver requires. Define it before including this
 * header, and only if the driver can't work without a field that a later minor appended. */
#ifndef SKEP_ABI_TARGET_MINOR
#define SKEP_ABI_TARGET_MINOR 0
#endif

#define SKEP_EXPORT __attribute__((visibility("default")))

/* Text or JSON: UTF-8, not NUL-terminated. ptr may be NULL when len is 0. */
typedef struct skep_str {
  const char* ptr;
  size_t len;
} skep_str;

/* An operation's result. The code determines what the host does next; see each line. The host
 * treats a code that it doesn't know as SKEP_E_INTERNAL. */
typedef int32_t skep_status;
#define SKEP_OK 0
#define SKEP_PENDING 1          /* returned by a call only: complete() comes later */
#define SKEP_E_INVALID (-1)     /* the request is wrong: the host gives up */
#define SKEP_E_NOTFOUND (-2)    /* no such object: for deletes the host takes it as done */
#define SKEP_E_EXISTS (-3)      /* same id, other arguments: the host gives up */
#define SKEP_E_BUSY (-4)        /* in use: the host retries later */
#define SKEP_E_UNAVAILABLE (-5) /* a dependency is down: the host retries with back-off */
#define SKEP_E_PRECONDITION (-6) /* wrong state; the message names what is missing */
#define SKEP_E_EXHAUSTED (-7)   /* a disk, a pool of addresses or the like is used up */
#define SKEP_E_DENIED (-8)      /* credentials or rights are wrong: the host gives up */
#define SKEP_E_UNIMPLEMENTED (-9) /* the driver doesn't support it */
#define SKEP_E_CANCELLED (-10)  /* ended at the host's request */
#define SKEP_E_DEADLINE (-11)   /* timed out: the object's state is unknown */
#define SKEP_E_INTERNAL (-12)   /* anything else */
#define SKEP_E_NOCOMMAND (-13)  /* a container lacks the program to run: the host gives up */
#define SKEP_E_NOEXEC (-14)     /* it has that file, but can't execute it: the host gives up */
#define SKEP_E_PLUGIN_LOST (-15) /* set only by the host: the driver's process exited */

/* Limits. The host fails a longer reply, drops a longer item and truncates a longer error. */
#define SKEP_ID_MAX 128u             /* bytes of an object id */
#define SKEP_REQUEST_MAX (1u << 20)  /* bytes of a request document */
#define SKEP_REPLY_MAX (64u << 20)   /* bytes of a reply document */
#define SKEP_ITEM_MAX (1u << 20)     /* bytes of an item of a stream */
#define SKEP_ERROR_MAX (8u << 10)    /* bytes of an error text */

/* One operation in flight. Owned by the host; valid until complete() was called for it. */
typedef struct skep_op skep_op;

#define SKEP_LOG_DEBUG 0
#define SKEP_LOG_INFO 1
#define SKEP_LOG_WARNING 2
#define SKEP_LOG_ERROR 3

/* What the host offers a driver. Outlives the driver's instance. */
typedef struct skep_host {
  uint32_t struct_size;
  uint32_t abi_major;
  uint32_t abi_minor;
  uint32_t reserved;
  void* ctx; /* private to the host; do not touch */
  /* Returns one of the host's extension tables by id, or NULL. [any-thread] */
  const void* (*get_extension)(const struct skep_host* host, const char* id);
  /* One line for the daemon's log, with SKEP_LOG_*; op is the operation it belongs to, or NULL.
   * Lines below log_level are dropped. Never blocks. [any-thread] */
  void (*log)(const struct skep_host* host, skep_op* op, int32_t level, skep_str message);
  /* The lowest level that is currently logged. An operator may change it at any time.
   * [any-thread] */
  int32_t (*log_level)(const struct skep_host* host);
  /* Completes an operation: SKEP_OK with the reply document, or SKEP_E_* with an error message
   * (reply is then an optional JSON object with detail, e.g. which entries failed). Copies both
   * before it returns. Call it exactly once per operation; op is invalid afterwards.
   * [any-thread] */
  void (*complete)(const struct skep_host* host, skep_op* op, skep_status status, skep_str reply,
                   skep_str error);
  /* Emits one stream item and copies it. Returns 0, or 1 if the host asks for a pause: the item
   * was accepted, and the driver should wait briefly before the next. [any-thread] */
  int32_t (*emit)(const struct skep_host* host, skep_op* op, skep_str item);
  /* 1 when the host no longer wants the result; the driver may end early with SKEP_E_CANCELLED. The
   * outcome is still whatever complete() says. [any-thread] */
  int32_t (*cancelled)(const struct skep_host* host, skep_op* op);
  /* The time by which the host expects completion, in CLOCK_MONOTONIC milliseconds; -1 for none.
   * [any-thread] */
  int64_t (*deadline_ms)(const struct skep_host* host, skep_op* op);
} skep_host;

/* The signature of every operation. Returns SKEP_PENDING if complete() comes later. If complete()
 * was already called, the result is ignored. Otherwise an error completes the operation with that
 * code and no message, and SKEP_OK is a mistake. [host-worker] */
typedef skep_status (*skep_call)(void* self, skep_op* op, skep_str request);

/* The notation of operations. The JSON Schemas and the C++ API are generated from these comments.
 *
 * An operation's comment lists the fields of its Request, its Reply, each Item of its stream and
 * the Detail of its errors. A request or reply that isn't listed is {}. A name after one of these
 * words, or after Object, lets other documents refer to it, and is the name of its struct in C++.
 *
 * A field has a name, a type and a meaning, with at least two spaces between them. A field marked ?
 * may be absent. It then has the value after =, or else is false, empty or not set. The default
 * null, and a default outside the field's range, also mean "not set". A required field has its
 * usual value after =.
 *
 *   bool, int, text  1..9 or 1.. after a type bounds a number, the bytes of a text, or the length
 *                    of a list
 *   a|b|c            one of these texts
 *   [TYPE]           a list
 *   map, secrets     an object whose values are texts
 *   object, json     any JSON object; any JSON value
 *   id               an object's id or name: 1 to SKEP_ID_MAX bytes
 *   hex64, digest    64 hex digits; the same after "sha256:"
 *   path             an absolute path on the node
 *   time             RFC 3339 in UTC, with up to nanoseconds
 *   ip, ipv4, cidr   an IPv4 or IPv6 address; an IPv4 address; an address with a prefix length
 *   mac, ifname      a hardware address; a network interface's name, of 1 to 15 bytes
 *   port, mtu        1..65535; the largest packet in bytes, 68..65535
 *   epoch            a counter from 0 to 2^53 - 1
 *   base64           1 to 128 letters, digits, +, / and =
 *   Apply<ENTRY>     a change of a numbered set, and its reply; see lb.h
 *
 * Besides its listed Errors, any operation may fail with INVALID (a malformed request), UNAVAILABLE
 * (a dependency is down), CANCELLED, DEADLINE or INTERNAL. The comment ends with tags, where KEY is
 * the field that names the object:
 *
 *   [changes KEY]    calls for one object run one at a time; without KEY they have no order
 *   [reads KEY]      changes nothing
 *   [waits KEY]      completes on an event, and has no deadline. Unless stated otherwise, it
 *                    blocks no host thread
 *   [streams KEY]    emits items until it ends or is cancelled, and has no deadline
 *   [10 s]           the deadline, if it isn't 30 s
 *   [optional]       the slot may be NULL
 *   [removes]        succeeds if the object is unknown
 *   [controller]     may come on any node; see volume.h */

/* skep.base/1: what every instance has, whatever its kind. */
#define SKEP_BASE_1 "skep.base/1"
typedef struct skep_base_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* What this driver can do. Static for a given configuration. The reply is the object of the
   * driver's kind, such as VolumeCapabilities.
   * [reads] */
  skep_call capabilities;

  /* Passes the configuration. Called once, before anything else. run_dir and data_dir belong to the
   * driver, and exist.
   *
   * Request:
   *   config      object    The operator's configuration, already checked against the schema that
   *                         the descriptor carries.
   *   run_dir     path      Emptied by a reboot.
   *   data_dir    path      Persistent.
   *   plugin_dir  path      Where the driver's file was found. Use it for files shipped next to the
   *                         driver: the library itself may have been loaded from a sealed copy that
   *                         has no directory.
   *   node        text 1..  The node's name, for labelling the objects that the driver creates.
   * Errors:
   *   INVALID  the configuration is wrong; the message names the field
   * [changes] */
  skep_call configure;

  /* Reports whether the driver can work now. Must be cheap; called every 10 s.
   *
   * Reply Health:
   *   state    ready|not_ready|broken
   *                  not_ready: will recover by itself; broken: needs an operator.
   *   reason?  text  A human-readable cause. Expected unless ready.
   * [reads] [5 s] */
  skep_call probe;

  /* Restores one object that the host knows. Called after every start, before restore_done. Never
   * restarts anything.
   *
   * Request:
   *   id        id
   *   handle    json  The handle returned when the object was created; null if that reply was lost.
   *   holders?  [id]  For a volume: all its holders.
   * Errors:
   *   NOTFOUND      the object is gone
   *   PRECONDITION  the driver can't read this version of the handle, which is usually in its integer
   *                 field "version"; a driver that can read it is then not replaced by this one
   * [changes id] */
  skep_call restore;

  /* Ends the restore phase. Only now may the driver delete its objects that the host did not name.
   *
   * Request:
   *   ids  [id]  Every object that the host knows. An empty list is meaningful.
   * [changes] */
  skep_call restore_done;

  /* Announces shutdown. Best effort: it may never be called.
   * [changes] [10 s] */
  skep_call shutdown;

  /* Applies a changed configuration.
   *
   * Request:
   *   config  object  The whole configuration, already checked against the schema that the
   *                   descriptor carries.
   * Errors:
   *   INVALID       the configuration is wrong; the message names the field, and the old one stays
   *                 in effect
   *   PRECONDITION  needs a restart of the driver; the old configuration stays in effect
   * [changes] [optional] */
  skep_call reconfigure;
} skep_base_1;

/* A host extension, from get_extension(host, SKEP_HOST_METRIC_1), for the driver's own metrics.
 * `skep plugin inspect NAME` shows them next to the host's per-operation metrics. name is
 * [a-z0-9_.]{1,64}; a driver has at most 64 metrics. Never blocks. */
#define SKEP_HOST_METRIC_1 "skep.host.metric/1"
typedef struct skep_host_metric_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* Adds to a counter, which begins at 0. [any-thread] */
  void (*add)(const struct skep_host* host, skep_str name, int64_t delta);
  /* Sets a gauge. [any-thread] */
  void (*set)(const struct skep_host* host, skep_str name, int64_t value);
} skep_host_metric_1;

/* One configured driver. Owned by the driver until destroy. */
typedef struct skep_instance {
  uint32_t struct_size;
  uint32_t reserved;
  void* self; /* first argument of every call */
  /* The table for "skep.base/1", "skep.runtime/1", ...; NULL if the driver has none. Static for the
   * life of the instance. [any-thread] */
  const void* (*get_interface)(void* self, const char* id);
  /* Destroys the instance. No operation is in flight, and none will follow. [init] */
  void (*destroy)(void* self);
  /* Optional. The host no longer wants the result of op, so the driver can wake any thread that
   * waits on its behalf. op may have completed already. Must not block. [any-thread] */
  void (*cancel)(void* self, skep_op* op);
} skep_instance;

/* skep_plugin.flags: the driver's language runtime (Go, ...) has its own threads or signal
 * handlers, so it never runs in-process. */
#define SKEP_PLUGIN_PROCESS_ONLY 1u

/* The driver as a whole. Static data: valid as long as the library is mapped. */
typedef struct skep_plugin {
  uint32_t struct_size;
  uint32_t abi_major;
  uint32_t abi_minor;
  uint32_t host_minor_needed; /* lowest host minor version that this driver supports */
  const char* id;             /* "runtime-containerd": lower case, digits, '-' */
  const char* version;        /* "0.1.0" */
  const char* vendor;
  const char* interfaces;     /* space separated: "skep.runtime/1 skep.runtime.exec/1" */
  const char* config_schema;  /* JSON Schema of configure's "config" field */
  /* Returns a new instance, or NULL if out of memory. Does no I/O: that begins with configure.
   * [init] */
  const skep_instance* (*create)(const skep_host* host);
  uint32_t flags; /* SKEP_PLUGIN_*; a host ignores those that it doesn't know */
  uint32_t reserved;
  const char* options_schema; /* JSON Schema of the "options" in create, or NULL for any */
} skep_plugin;

/* The one exported symbol. Never NULL, no side effect. [any-thread] */
SKEP_EXPORT const skep_plugin* skep_plugin_query(void);

/* True when *p is long enough to have the field and the field is set. */
#define SKEP_HAS(p, type, field)                                                       \
  ((p) != NULL && (p)->struct_size >= offsetof(type, field) + sizeof((p)->field) && \
   (p)->field != NULL)

/* A copy of the identity in an ELF note (name "skep", type SKEP_NOTE_TYPE) in section
 * .note.skep: "abi=1.0;host=0;id=...;ver=...;ifs=...", where host is the lowest minor needed. A
 * host reads it from the file and refuses an incompatible driver. The descriptor and the note
 * must agree. A host reads a text of any length, and ignores keys that it doesn't know. */
#define SKEP_NOTE_TYPE 0x534b4550u
#define SKEP_NOTE_DESC_SIZE 256
struct skep_note {
  uint32_t name_size;
  uint32_t desc_size;
  uint32_t type;
  char name[8];
  char desc[SKEP_NOTE_DESC_SIZE];
};
#define SKEP_QUOTE_(x) #x
#define SKEP_TEXT_(x) SKEP_QUOTE_(x)
#define SKEP_DECLARE_NOTE(ID, VERSION, INTERFACES)                                            \
  __attribute__((used, aligned(4), section(".note.skep"))) static const struct skep_note      \
      skep_note_ = {5, SKEP_NOTE_DESC_SIZE, SKEP_NOTE_TYPE, "skep",                           \
                    "abi=" SKEP_TEXT_(SKEP_ABI_MAJOR) "." SKEP_TEXT_(SKEP_ABI_MINOR) ";host=" \
                    SKEP_TEXT_(SKEP_ABI_TARGET_MINOR) ";id=" ID ";ver=" VERSION ";ifs=" INTERFACES}

#ifdef __cplusplus
}
#endif
#endif
