/* skep.runtime/1: a driver that runs containers on one node.
 *
 * Object key: the container id, chosen by the host (64 hex). The host creates the network
 * namespace and passes its path; the driver never creates one. Containers outlive the host and
 * the driver: after a restart list() shows what exists, and the driver never restarts anything.
 * The driver marks everything it creates with a label for itself and the node, and touches
 * nothing without that label.
 *
 * A driver that can't honour a field of create that it "may refuse" fails with
 * SKEP_E_UNIMPLEMENTED. It must not ignore the field.
 *
 * skep/abi.h explains the notation of the operations.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_RUNTIME_H
#define SKEP_RUNTIME_H

#include "skep/abi.h"
#include "skep/runtime_optional.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SKEP_RUNTIME_1 "skep.runtime/1"

/* The reply of skep.base/1 capabilities.
 * Object RuntimeCapabilities:
 *   confinement?  bool  Honours no_new_privileges and seccomp_profile. Other drivers are not sent
 *                       them.
 *   init?         bool  Accepts "init": true. */

/* A device of the node that a container may use.
 * Object Device:
 *   source       text  An absolute path on the node. A folder stands for the devices in it.
 *   target       text  An absolute path in the container.
 *   permissions  text  Some of r, w and m: read, write, mknod. */

/* A limit of a container's main process.
 * Object Ulimit:
 *   name  text 1..  As in `ulimit`: nofile, nproc, core, ...
 *   soft  int -1..  In the unit of the limit.
 *   hard  int -1..  In the unit of the limit. */

/* The limits of a container's cgroup.
 * Object Resources:
 *   nano_cpus?          int 1.. = 0  Billionths of a processor. Default: no limit.
 *   memory_bytes?       int 1.. = 0  Bytes. Default: no limit.
 *   swap_bytes?         int -1..     Bytes of swap beyond memory_bytes; -1 is no limit. Default: as
 *                                    much as memory_bytes. A driver may refuse it.
 *   swappiness?         int 0..100   How readily its memory is swapped out. Default: the node's. A
 *                                    driver may refuse it.
 *   reservation_bytes?  int 1.. = 0  Bytes that it should keep when memory is scarce. A driver may
 *                                    refuse it.
 *   cpu_shares?         int 2.. = 0  Its weight when processors are scarce. Default: 1024. A driver
 *                                    may refuse it.
 *   cpuset?             text         The processors that it may use: 0-2,5. Default: all. A driver
 *                                    may refuse it.
 *   pids?               int 1.. = 0  Processes and threads. Default: no limit. */

/* A mount of a container.
 * Object Mount:
 *   type             bind|tmpfs       bind: a path on the node; tmpfs: memory.
 *   source?          text             Required for a bind: an absolute path on the node.
 *   target           text 1..         An absolute path in the container.
 *   read_only?       bool             The container can't write to it.
 *   populate?        bool             For a bind: if the source is an empty folder, it first gets
 *                                     what the image has at the target, with its owner and mode.
 *   volume?          text             For a bind: the volume whose path the source is. Stored but
 *                                     not interpreted.
 *   subpath?         text             For a bind: the file or folder in the source that is mounted
 *                                     and populated. Containers can write in the source, so no link
 *                                     or rename may lead out of it. Default: the source. A driver
 *                                     may refuse it.
 *   propagation?     private|rprivate|shared|rshared|slave|rslave
 *                                     For a bind: as in mount(8). The source's mount must allow it.
 *                                     Default: rprivate. A driver may refuse it.
 *   non_recursive?   bool             For a bind: without the mounts below the source. A driver may
 *                                     refuse it.
 *   create_source?   bool             For a bind: a missing source is made, as a folder. A driver
 *                                     may refuse it.
 *   writable_below?  bool             For a bind: read_only doesn't extend to the mounts below the
 *                                     source. A driver may refuse it.
 *   exec?            bool             For a tmpfs: programs in it can be run. A driver may refuse
 *                                     it.
 *   size_bytes?      int 1.. = 0      For a tmpfs: its size. Default: no limit.
 *   mode?            int 1..4095 = 0  For a tmpfs: the mode of its root. Default: 01777. */

/* A server that gets a container's output.
 * Object LogServer:
 *   protocol           syslog|journald|fluentd
 *                                        What the server speaks. Messages have the fields of
 *                                        Docker's driver of that name.
 *   transport          tcp|udp|tls|unix  How to reach it, from the node's network.
 *   host               text              A name or an address, or the path of a socket.
 *   port?              int 0.. = 0       0 for a socket with a path.
 *   tag                text              Names the source of each message.
 *   container_name     text              For the messages.
 *   image              text              For the messages.
 *   retry_ms           int 1..           The pause after a failure, in milliseconds.
 *   retries_max?       int 0.. = 0       Retries before a line is given up; 0: no limit.
 *   reconnect_ms?      int 0.. = 0       The age in milliseconds at which a connection is replaced;
 *                                        0: never.
 *   facility?          int 0.. = 0       syslog's facility, 0 to 23.
 *   format?            text              syslog's format: rfc3164, rfc5424 or rfc5424micro. Without
 *                                        it, rfc3164 without the host name.
 *   sub_second?        bool              fluentd gets times with nanoseconds.
 *   acknowledged?      bool              fluentd must confirm each message.
 *   ca_file?           text              The node's file with the roots for TLS, instead of the
 *                                        system's.
 *   certificate_file?  text              The node's file with the client's certificate.
 *   key_file?          text              The node's file with its key.
 *   skip_verify?       bool              Accept any certificate of the server. */

/* Where a container's output goes.
 * Object ContainerLog:
 *   dir            path         Absolute path of the container's log directory, created by the
 *                               host.
 *   max_bytes      int 0..      The size in bytes at which a file is rotated.
 *   max_files      int 0..      The number of files to keep; the oldest is deleted first.
 *   discard?       bool         Keep no output at all. A driver may refuse it.
 *   compress?      bool         Rotated files become NAME.gz, with the original's time of
 *                               modification. Never with forward. A driver may refuse it.
 *   buffer_bytes?  int 0.. = 0  If above 0, the container never waits for the disk: output beyond
 *                               this much is dropped. A driver may refuse it.
 *   tag?           text         One more attribute of each record in the files, named tag. A driver
 *                               may refuse it.
 *   attrs?         map          Attributes of each record, in the files and on the server. A driver
 *                               may refuse it.
 *   forward?       LogServer    A log server that also gets the lines. The container never waits
 *                               for it. While lines don't get there, or after some were lost, the
 *                               file DIR/problem holds a sentence that says why. A driver may
 *                               refuse it. */

/* The whole request of create. The host reads only this field of it.
 * Object StoredRequest:
 *   mounts?  [Mount]  As in create. */

/* A container's main process, after merging the image and the request.
 * Object MainProcess:
 *   argv         [text]  Program and arguments.
 *   env          [text]  K=V.
 *   working_dir  text    A path in the container.
 *   user         text    uid:gid. */

/* What one container uses.
 * Object ContainerStats:
 *   id            hex64
 *   memory_bytes  int 0..  Bytes at this moment.
 *   cpu_ns        int 0..  Nanoseconds of processor time since its start.
 *   pids          int 0..  Processes and threads at this moment. */

typedef struct skep_runtime_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* Reports whether the underlying runtime is healthy. Emits one item at once, then one on every
   * change. Ends only when cancelled.
   *
   * Item RuntimeHealth:
   *   healthy           bool      Containers can be created and started.
   *   reason?           text      A human-readable cause when unhealthy.
   *   name              text 1..  What runs the containers: containerd.
   *   version           text      Its version; empty while it is unreachable.
   *   oci_runtime?      text      What starts new containers: runc, crun. Default: the name.
   *   cdi_devices?      [text]    The devices that the node's CDI files describe, each as
   *                               VENDOR/CLASS=NAME. A create may ask only for these.
   * [streams] */
  skep_call fingerprint;

  /* Creates a container. Nothing runs yet; after start the main process is PID 1 of the container.
   * A repeated request gets the same reply. An error leaves nothing behind. The settings of seccomp
   * and AppArmor, and no_new_privileges, also apply to exec.
   *
   * If a mount has "populate", the deadline is 15 minutes. Cancellation or a near deadline stops
   * the copying and fails the call (SKEP_E_CANCELLED, SKEP_E_DEADLINE). After any interruption,
   * including a crash, the next create for that folder removes the partial copy and starts again;
   * it never touches files that others added. A create waits for another one that is filling the
   * same folder.
   *
   * Request CreateContainer:
   *   id                  hex64
   *   image               text 1..             A fully qualified reference
   *                                            (docker.io/library/httpd:2.4, or with @sha256:..),
   *                                            or an image's id.
   *   command?            [text]               Replaces the image's entrypoint and its cmd.
   *                                            Default: the image's.
   *   args?               [text]               Replaces the image's cmd. Default: the image's.
   *   env?                [text]               K=V, overriding the image's.
   *   working_dir?        text                 A path in the container. Default: the image's.
   *   user?               text                 uid[:gid] or names. Default: the image's.
   *   groups?             [text]               Supplementary groups of the user, names or numbers.
   *   hostname?           text                 Its own host name. Default: what the runtime gives
   *                                            it.
   *   tty?                bool                 The main process has a terminal.
   *   stdin_open?         bool                 Its standard input stays open.
   *   read_only?          bool                 The root file system can't be written.
   *   init?               bool                 A small init runs as PID 1 and reaps.
   *   privileged?         bool                 All capabilities and devices.
   *   devices?            [Device]             Devices of the node that it may use. A driver may
   *                                            refuse it.
   *   host_pid?           bool                 It is in the node's PID namespace. A driver may
   *                                            refuse it.
   *   keep_files?         bool                 The container can run more than once. While it
   *                                            doesn't run, a create with its id and this field
   *                                            replaces its settings and keeps its files, needs no
   *                                            image, and populates nothing. If that create fails,
   *                                            the files stay. A driver may refuse it.
   *   files_only?         bool                 With keep_files: only the container's files are
   *                                            made, and netns need not exist. Its state is
   *                                            stopped, and its exit code means nothing. A driver
   *                                            may refuse it.
   *   cap_add?            [text]               Capabilities beyond the usual ones; ALL for all.
   *   cap_drop?           [text]               Default capabilities to drop; ALL for all.
   *   no_new_privileges?  bool                 Set-user-ID bits and file capabilities have no
   *                                            effect.
   *   no_seccomp?         bool                 Without the driver's default seccomp profile.
   *   seccomp_profile?    text                 JSON in Docker's format that replaces the default
   *                                            seccomp profile.
   *   no_apparmor?        bool                 Without the driver's default AppArmor profile.
   *   selinux?            map                  The user, role, type and level of its SELinux label;
   *                                            the driver chooses those that are absent. Without
   *                                            effect on a node without SELinux. Default: no label.
   *                                            A driver may refuse it.
   *   sysctls?            map                  Kernel parameters of the container's namespaces.
   *   ulimits?            [Ulimit]             Limits of the main process; -1 is unlimited.
   *                                            Default: those of the underlying daemon.
   *   oom_score_adj?      int -1000..1000 = 0  Adjusts the OOM killer's score.
   *   netns               path                 Absolute path of its network namespace, mounted
   *                                            there by the host. It may be the node's own, whose
   *                                            settings the driver must leave alone.
   *   cgroup_parent       path                 A path of cgroupfs; the container's cgroup is
   *                                            PARENT/ID. Under systemd it may be a scope instead,
   *                                            whose name contains the id.
   *   resources?          Resources            Limits of the cgroup.
   *   mounts?             [Mount]              In this order.
   *   labels?             map                  Kept with the container.
   *   log                 ContainerLog         Where its output goes.
   *   cdi_devices?        [text]               Devices from the fingerprint's list. The driver
   *                                            applies the edits that their CDI files describe.
   * Reply CreatedContainer:
   *   handle              json                 The driver's handle, any JSON. The host stores it
   *                                            and passes it to restore.
   *   image_id            digest
   *   warning?            text                 A sentence for the user about limits that this node
   *                                            can't enforce.
   * Errors:
   *   NOTFOUND   the image is not on the node: "No such image: REF"
   *   EXISTS     the id exists with another request
   *   INVALID    the request can't be carried out; the message names the field
   *   NOCOMMAND  as for start, if the runtime finds that out now
   *   NOEXEC     as for start, if the runtime finds that out now
   * [changes id] [60 s] */
  skep_call create;

  /* Starts the main process. Idempotent.
   *
   * Request:
   *   id          hex64
   * Reply StartedContainer:
   *   pid         int 1..  A PID in the host's namespace.
   *   started_at  time
   * Errors:
   *   NOTFOUND      there is no such container
   *   NOCOMMAND     the command's program doesn't exist; the container gets the exit code 127
   *   NOEXEC        it can't be executed, and the message says why; the exit code is 126
   *   PRECONDITION  it has already ended
   * [changes id] */
  skep_call start;

  /* Completes when the container exits, or at once if it already has. Several callers may wait.
   *
   * Request:
   *   id           hex64
   * Reply ContainerExit:
   *   exit_code    int 0..255  The exit code; 128 plus the signal number if a signal killed it.
   *   finished_at  time
   *   oom_killed   bool        Memory ran out in its cgroup.
   *   lost?        text 1..    Why the exit was not recorded; the exit code is then a placeholder.
   *                            Default: it was recorded.
   * Errors:
   *   NOTFOUND     there is no such container, or it was deleted meanwhile
   *   UNAVAILABLE  the underlying daemon became unavailable
   * [waits id] */
  skep_call wait;

  /* Signals the main process, and kills it after the grace period. Returns when it has stopped.
   * Succeeds if it isn't running or is already gone. skepd waits for the grace period and 15 s.
   *
   * Request:
   *   id        hex64
   *   signal?   text 1..  Default: the image's StopSignal, else SIGTERM.
   *   grace_ms  int 0..   Milliseconds from the signal to SIGKILL.
   * [changes id] */
  skep_call stop;

  /* Sends a signal to the main process. It has no key, because it must get through during a stop.
   *
   * Request:
   *   id      hex64
   *   signal  text 1..  A signal's name or number: SIGHUP, 1.
   * Errors:
   *   NOTFOUND      there is no such container
   *   PRECONDITION  it isn't running
   * [changes] */
  skep_call signal;

  /* Removes the container, snapshot, shim and cgroup. The log directory belongs to the host.
   *
   * Request:
   *   id     hex64
   *   force  bool   Kill and remove a running container.
   * Errors:
   *   PRECONDITION  it runs, and force is false
   * [changes id] [60 s] [removes] */
  skep_call remove;

  /* Describes one container as it is now.
   *
   * Request:
   *   id            hex64
   *   size?         bool           Also measure size_bytes, if the driver can.
   * Reply Container:
   *   id            hex64
   *   spec          StoredRequest
   *   image         text 1..       A fully qualified reference (docker.io/library/httpd:2.4, or
   *                                with @sha256:..), or an image's id.
   *   image_id      digest
   *   state         created|running|paused|stopped
   *                                created: never started; stopped: its main process has ended.
   *   pid?          int 1.. = 0    A PID in the host's namespace.
   *   exit_code?    int 0..255     The exit code; 128 plus the signal number if a signal killed it.
   *   oom_killed?   bool           Memory ran out in its cgroup.
   *   created_at    time
   *   started_at?   time
   *   finished_at?  time
   *   size_bytes?   int 0..        Disk space of the files that it has written, without its mounts.
   *                                Default: not measured.
   *   process       MainProcess
   * Errors:
   *   NOTFOUND  there is no such container
   * [reads id] */
  skep_call inspect;

  /* Lists all of this driver's containers on this node, including those unknown to the host.
   *
   * Reply:
   *   containers  [Container]  In an order chosen by the driver.
   * [reads] */
  skep_call list;

  /* Emits container events, at least once, and in the order create, start, oom, exit, delete for
   * each container. The first item is always a gap, sent once the subscription is established.
   *
   * Item RuntimeEvent:
   *   type        create|start|oom|exit|delete|gap
   *                           gap: events may have been lost, because the underlying daemon was
   *                           unavailable. The host should list again.
   *   id?         hex64       The container. A gap has none.
   *   seq         int 0..     Grows with every item of a stream.
   *   time        time
   *   exec_id?    text        The process of skep.runtime.exec/1 that it is about. Default: the
   *                           main process.
   *   exit_code?  int 0..255  The exit code; 128 plus the signal number if a signal killed it.
   * [streams] */
  skep_call events;

  /* Returns the containers' resource usage. Unknown ids are skipped.
   *
   * Request:
   *   ids    [hex64]           The containers to report.
   * Reply:
   *   stats  [ContainerStats]  One entry per existing container.
   * [reads] */
  skep_call stats;

  /* Frees what the ended or unstarted main process of a container holds (shim, cgroup, mounts). The
   * container and its files stay. With "keep_files", which requires this operation, it is then as
   * after a create with "files_only". Without that, inspect and wait still give its exit.
   * Idempotent.
   *
   * Request:
   *   id  hex64
   * Errors:
   *   NOTFOUND      there is no such container
   *   PRECONDITION  it runs
   * [changes id] [60 s] [optional] */
  skep_call release;

  /* Freezes or thaws all of a container's processes. Idempotent. stop and remove also end a paused
   * container.
   *
   * Request:
   *   id      hex64
   *   paused  bool   True to freeze, false to thaw.
   * Errors:
   *   NOTFOUND      there is no such container
   *   PRECONDITION  it isn't running
   * [changes id] [optional] */
  skep_call pause;

  /* Changes the limits of a running container, until it stops.
   *
   * Request:
   *   id         hex64
   *   resources  Resources  As for create. An absent pids lifts that limit; other absent ones may
   *                         stay.
   * Errors:
   *   NOTFOUND      there is no such container
   *   PRECONDITION  it isn't running
   * [changes id] [optional] */
  skep_call update;
} skep_runtime_1;

#ifdef __cplusplus
}
#endif
#endif
