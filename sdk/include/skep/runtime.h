/* skep.runtime/1: a driver that runs containers on one node.
 *
 * Object key: the container id, chosen by the host (64 hex). The host creates the network
 * namespace and passes its path; the driver never creates one. Containers outlive the host and
 * the driver: after a restart list() shows what exists, and the driver never restarts anything.
 * The driver marks everything it creates with a label for itself and the node, and touches
 * nothing without that label.
 *
 * Times are RFC 3339 text in UTC with nanoseconds. Members marked ? may be absent.
 *
 * Capabilities: {"exec"?: BOOL, "images"?: BOOL, "tty"?: BOOL, "stats"?: BOOL, "init"?: BOOL,
 * "confinement"?: BOOL (honours "no_new_privileges" and "seccomp_profile" of create)}, each false
 * where it is absent.
 * The request of create has more members than are listed below; the schema describes them. A driver
 * that can't honour one of those fails with SKEP_E_UNIMPLEMENTED. It must not ignore it.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_RUNTIME_H
#define SKEP_RUNTIME_H

#include "skep/abi.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SKEP_RUNTIME_1 "skep.runtime/1"
typedef struct skep_runtime_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* Stream. {} -> items {"healthy": BOOL, "reason"?: TEXT, "name": "containerd", "version":
   * TEXT, "runtime_version"?: TEXT}. Emits one item immediately, then one on every change (e.g.
   * the backing daemon became unavailable or recovered). Ends only when cancelled. */
  skep_call fingerprint;
  /* {"id": ID, "image": REF, "command"?: [..] (replaces the image's entrypoint and its cmd),
   *  "args"?: [..] (replaces the image's cmd), "env"?: ["K=V"..] (over the image's), "working_dir"?,
   *  "user"? ("uid[:gid]" or names), "groups"?: [..], "hostname"?, "tty"?: BOOL, "stdin_open"?: BOOL,
   *  "read_only"?: BOOL, "init"?: BOOL, "privileged"?: BOOL, "cap_add"?: [..], "cap_drop"?: [..],
   *  "no_new_privileges"?: BOOL, "no_seccomp"?: BOOL, "no_apparmor"?: BOOL (without the driver's default
   *    profile), "seccomp_profile"?: TEXT (JSON in Docker's format); these four also apply to exec,
   *  "sysctls"?: {K: V}, "ulimits"?: [{"name","soft","hard"}], "oom_score_adj"?: INT,
   *  "netns": PATH, "cgroup_parent": "/skep/NODE" (cgroupfs; the container's is PARENT/ID),
   *  "resources"?: {"nano_cpus"?, "memory_bytes"?, "pids"?},
   *  "mounts"?: [{"type": "bind"|"tmpfs", "source"?, "target", "read_only"?: BOOL, "populate"?: BOOL (a
   *    bind's: if the source is an empty folder, it first gets what the image has at the target, with its owner
   *    and mode; see below), "volume"?: NAME (whose path
   *    the source is; only kept), "size_bytes"?: N, "mode"?: N (a tmpfs's; default: none, 01777)}],
   *  "labels"?: {K: V}, "log": {"dir": DIR, "max_bytes": N, "max_files": N}}
   *  -> {"handle": ANY, "image_id": "sha256:..", "warning"?: TEXT (limits that the node can't enforce)}.
   * 60 s, or 15 minutes if a mount has "populate". Cancellation or a near deadline stops the copying and fails
   * the call (SKEP_E_CANCELLED, SKEP_E_DEADLINE). After any interruption, including a crash, the next create for
   * that folder removes the partial copy and starts again; it never touches files that others added. A create
   * waits for another one that is filling the same folder.
   * Nothing runs yet; after start() the main process is PID 1 of the container. A repeated request gets the
   * same answer. An error leaves nothing behind. A missing image is SKEP_E_NOTFOUND "No such image: REF".
   * The whole request comes back as "spec" of inspect and list. */
  skep_call create;
  /* {"id"} -> {"pid": N, "started_at": TIME}. Idempotent. A command that can't be executed is
   * SKEP_E_INVALID with the reason. */
  skep_call start;
  /* Completes when the container exits, or immediately if it already has: {"id"} ->
   * {"exit_code": N, "finished_at": TIME, "oom_killed": BOOL, "lost"?: TEXT}. Several callers
   * may wait at once. Does not block a host thread. SKEP_E_NOTFOUND once deleted.
   * SKEP_E_UNAVAILABLE if the backing daemon became unavailable. If the exit status wasn't
   * recorded, "lost" is present and says why, and the exit code is made up. */
  skep_call wait;
  /* {"id", "signal"?: "SIGTERM" (default: the image's StopSignal, else SIGTERM), "grace_ms": N}
   * -> {}. Returns when the container has stopped; sends SIGKILL after the grace period.
   * Succeeds if it isn't running or is already gone. */
  skep_call stop;
  /* {"id", "signal": "SIGHUP"|"1"} -> {}. SKEP_E_PRECONDITION when it isn't running. */
  skep_call signal;
  /* {"id", "force": BOOL} -> {}. Removes the container, snapshot, shim and cgroup.
   * SKEP_E_PRECONDITION if it is running and force isn't set. Succeeds if it is already gone.
   * The log directory belongs to the host. */
  skep_call remove;
  /* {"id", "size"?: BOOL} -> CONTAINER = {"id", "spec": <create request>, "image": REF, "image_id",
   *  "state": "created"|"running"|"paused"|"stopped", "pid"?: N, "exit_code"?: N, "oom_killed"?: BOOL,
   *  "created_at": TIME, "started_at"?: TIME, "finished_at"?: TIME, "process": {"argv": [..], "env": [..],
   *  "working_dir", "user"}, "size_bytes"?: N (with "size": of the files that it has written)}. */
  skep_call inspect;
  /* {} -> {"containers": [CONTAINER..]}: every container that this driver owns on this node,
   * including those the host forgot. */
  skep_call list;
  /* Stream. {} -> items {"seq": N, "type": "create"|"start"|"oom"|"exit"|"delete"|"gap",
   *  "id"?: ID, "exec_id"?: ID, "exit_code"?: N, "time": TIME}.
   * The order per container is create < start < exit < delete. Delivery is at least once. A
   * "gap" item means that events may have been lost (the backing daemon was unavailable) and the
   * host should list again. The first item is always a gap, sent once the subscription is
   * established. */
  skep_call events;
  /* {"ids": [ID..]} -> {"stats": [{"id", "memory_bytes", "cpu_ns", "pids"}]}. Absent ids are skipped. */
  skep_call stats;
  /* Optional; required with the member "keep_files" of create. {"id"} -> {}. Frees what the ended or unstarted
   * main process of a container holds (shim, cgroup, mounts). The container and its files stay. With "keep_files"
   * it is then as after a create with "dormant". Without that, inspect and wait still give its exit.
   * Idempotent. SKEP_E_PRECONDITION while it runs. */
  skep_call release;
  /* Optional. {"id", "paused": BOOL} -> {}. Freezes or thaws all its processes. Idempotent. stop and remove also
   * end a paused container. SKEP_E_PRECONDITION when it isn't running. */
  skep_call pause;
  /* Optional. {"id", "resources": as for create} -> {}. Changes the limits of a running container, until it
   * stops. An absent "pids" lifts that limit; other absent ones may stay. SKEP_E_PRECONDITION when it isn't
   * running. */
  skep_call update;
} skep_runtime_1;

/* Additional processes in a running container. Object key: exec_id (64 hex, chosen by the host). */
#define SKEP_RUNTIME_EXEC_1 "skep.runtime.exec/1"
typedef struct skep_runtime_exec_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* {"id": CONTAINER, "exec_id", "argv": [..], "env"?: [..] (added to the container's), "user"?,
   *  "working_dir"?, "tty"?: BOOL, "privileged"?: BOOL, "stdin"?: FIFO, "stdout"?: FIFO, "stderr"?: FIFO,
   *  "rows"?: N, "cols"?: N} -> {}. The FIFOs exist, were made by the host, and the host has opened its
   *  ends of stdout and stderr for reading before start. */
  skep_call create;
  /* {"id", "exec_id"} -> {"pid": N}. A missing program is SKEP_E_NOTFOUND, one that can't be executed
   * SKEP_E_INVALID, with the runtime's own reason as text. */
  skep_call start;
  /* {"id", "exec_id", "rows", "cols"} -> {}. */
  skep_call resize;
  /* {"id", "exec_id"} -> {"exit_code": N}. Does not block a host thread. The driver forgets the
   * process with the first reply. */
  skep_call wait;
  /* {"id", "exec_id"} -> {}. Closes the process's standard input. */
  skep_call close_stdin;
  /* {"id", "exec_id", "signal", "group"?: BOOL (also its process group, if possible)} -> {}. */
  skep_call signal;
} skep_runtime_exec_1;

/* The images of the node. Object key: the reference. REF is always fully qualified:
 * "docker.io/library/httpd:2.4", or with "@sha256:..". */
#define SKEP_RUNTIME_IMAGES_1 "skep.runtime.images/1"
typedef struct skep_runtime_images_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* Stream. {"image": REF, "auth"?: {"username", "password", "server_address", "identity_token"}}
   * -> items {"layer": "sha256:..", "status": "Downloading"|"Download complete", "current": N,
   *  "total": N}; ends with IMAGE. Missing: SKEP_E_NOTFOUND. Wrong credentials: SKEP_E_DENIED. Registry not
   * reachable: SKEP_E_UNAVAILABLE and names the host. */
  skep_call pull;
  /* {"image": REF or ID} -> IMAGE = {"id": "sha256:..", "tags": [REF..], "digests": [REF@..], "created_at",
   *  "size": BYTES, "architecture", "os", "config": <the image's OCI config object>, "layers": [DIFFID..],
   *  "kept"?: BOOL (it was loaded or named by hand, so a pull can't bring it back)}.
   * SKEP_E_NOTFOUND "No such image: REF". */
  skep_call inspect;
  /* {} -> {"images": [IMAGE..]}. */
  skep_call list;
  /* {"image": REF or ID, "force": BOOL} -> {"untagged": [REF..], "deleted": [ID..]}. If a
   * container uses the image and force isn't set: SKEP_E_BUSY, naming the container. */
  skep_call remove;
  /* Optional. Asks the registry what a reference means now, and downloads no layer. Uses the mirrors
   * and certificates that pull uses. {"image": REF, "auth"?: as for pull} -> {"digest": "sha256:.." (of
   *  the manifest or index), "media_type", "size": BYTES, "platforms": [{"os"?, "architecture"?, "variant"?}]
   *  (empty: any, or not known)}. 3 s. Errors as for pull. Does not block a host thread. */
  skep_call resolve;
  /* Optional. Checks credentials, and keeps nothing. {"registry": HOST or HOST:PORT, "auth"} -> {}. 15 s.
   * SKEP_E_DENIED if they are wrong. Does not block a host thread. */
  skep_call login;
} skep_runtime_images_1;

/* The bytes of the node's images: blobs, archives and pushes. A driver that has this also has
 * skep.runtime.images/1. BLOB = {"digest": "sha256:..", "size": BYTES, "media_type"?}.
 *
 * Bytes travel through a FIFO that the host made. The host holds both of its ends open during the
 * call, and closes the writing end after its last byte. The driver closes its own end before it
 * replies. Only stat, manifest and space may block a host thread. The others have no deadline, and end
 * within a second when they are cancelled. A full disk is SKEP_E_EXHAUSTED. */
#define SKEP_RUNTIME_CONTENT_1 "skep.runtime.content/1"
typedef struct skep_runtime_content_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* {"digests": [..]} -> {"blobs": [BLOB..]}: those that the node has. */
  skep_call stat;
  /* {"image": REF or ID} -> {"manifest": BLOB, "blobs": [BLOB..] (its config, then its layers)}, for
   * the node's platform. SKEP_E_NOTFOUND "No such image: REF". */
  skep_call manifest;
  /* {"digest", "offset"?: BYTES, "fifo"} -> {}. Writes the blob to the FIFO. SKEP_E_NOTFOUND comes
   * before any byte. */
  skep_call read;
  /* {"digest", "fifo"} -> {}. Stores what the FIFO holds. SKEP_E_INVALID if that has another digest.
   * The blob stays for an hour or until the driver restarts, and after a tag for as long as the image. */
  skep_call write;
  /* {"image": REF, ID or the digest of a stored manifest, "name": REF, "keep"?: BOOL} -> {}. Moves the
   * name to that image; its previous image keeps its id. A manifest becomes an image that can run:
   * SKEP_E_NOTFOUND if a blob is missing, SKEP_E_INVALID if it is damaged or for another platform.
   * With "keep", IMAGE has "kept": true while it has this name. */
  skep_call tag;
  /* {"fifo", "unnamed"?: BOOL} -> {"images": [{"id", "name"?: REF}..]}. The FIFO holds a tar archive, which may be
   * compressed: what `docker save` writes, or an OCI layout. The images can run, and are "kept".
   * With "unnamed" they aren't, the names are only reported, and an image that the node has stays as it is.
   * SKEP_E_INVALID if the archive is truncated, damaged or for another platform. That leaves nothing behind. */
  skep_call load;
  /* {"images": [REF or ID..], "fifo"} -> {}. Writes an archive that is both an OCI layout and Docker's.
   * SKEP_E_NOTFOUND comes before any byte. */
  skep_call save;
  /* Stream. {"image": REF with a tag, "auth"?: as for pull} -> items {"layer": "sha256:..", "status":
   *  "Pushing"|"Pushed"|"Layer already exists", "current": N, "total": N}; ends with the manifest's BLOB.
   * Uses the certificates that pull uses. Errors as for pull. */
  skep_call push;
  /* {} -> {"used_bytes": N, "free_bytes": N}: of the file system that holds the images, as df counts. */
  skep_call space;
} skep_runtime_content_1;

/* The standard streams of a container's main process. They stay usable while the host or the driver
 * is away. Object key: the container id. Each call gives SKEP_E_NOTFOUND for a missing container. */
#define SKEP_RUNTIME_ATTACH_1 "skep.runtime.attach/1"
typedef struct skep_runtime_attach_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* {"id"} -> {"output": PATH, "stdin"?: FIFO (with "stdin_open")}. Works from create on, before start
   * too. SKEP_E_PRECONDITION if the container has no process, or that has exited.
   * PATH is a SOCK_SEQPACKET socket, and may be too long for sun_path. A client gets all output from its
   * connect on. A packet is the byte 1 (stdout, or a terminal) or 2 (stderr), and then up to 64 KiB. While
   * a client doesn't read, the process waits. The host shuts down its sending side when the process has
   * exited. It then gets the rest, and the end. At least 32 clients may be connected. */
  skep_call open;
  /* {"id", "rows", "cols"} -> {}. Does nothing without a terminal. Errors as for open. */
  skep_call resize;
  /* {"id"} -> {}. The process's input ends once the host has closed the FIFO too. */
  skep_call close_stdin;
} skep_runtime_attach_1;

/* A container's files. Each request has "id", "path", and "mounts"?: [as for create].
 *
 * If the container has a process, started or not, the files are those that it sees. Otherwise they are
 * its root with "mounts" in place, where a tmpfs is empty and read-only; without that member, such a call is
 * SKEP_E_BUSY. Nothing outside is ever read or written, whatever the container or an archive does, and no
 * device is opened or made. Links are resolved in the container, the last one only if the path ends in
 * "/" or "/.". A missing path is SKEP_E_NOTFOUND. FIFOs are as in skep.runtime.content/1. */
#define SKEP_RUNTIME_FILES_1 "skep.runtime.files/1"
typedef struct skep_runtime_files_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* -> {"name", "size": BYTES, "mode": N (st_mode), "modified_at": TIME, "link_target"?: PATH}. */
  skep_call stat;
  /* {"fifo"} -> {}. Writes a tar archive whose names begin with the path's last part. */
  skep_call read;
  /* {"fifo", "as_user"?: BOOL, "keep_kinds"?: BOOL} -> {}. Extracts a tar archive, which may be
   * compressed, into the folder at the path. SKEP_E_INVALID if it is truncated, or has a device or a
   * name that leads out by "..". Earlier entries stay then, but no part of a file does. */
  skep_call write;
} skep_runtime_files_1;

#ifdef __cplusplus
}
#endif
#endif
