/* skep.volume/1: a driver that stores data.
 *
 * Object key: the volume's name, chosen by the user and unique for this driver on this node (or
 * in the cluster, for a driver with the capability {"scope": "global"}). A volume is created,
 * published to holders (the containers that use it), and removed when it has no holders. The
 * host counts holders; the driver never does. Every publish, unpublish and restore carries the
 * complete list, so a restart costs the driver no information.
 *
 * publish returns the path of a directory in the host's mount namespace. The host binds it into
 * the container and enforces read-only access. A driver's mounts outlive it; after a restart it
 * finds them again (restore) and never mounts twice.
 *
 * "handle" is what create returned; it is null or absent if that reply was lost.
 *
 * The host decides which containers may share a volume. The life of a cluster volume:
 *
 *     create, attach, stage, publish ... unpublish, unstage, detach, remove
 *     its node is silent:  fence, detach{force, fenced}, attach to the next node, stage there
 *     that node returns:   unpublish, unstage{discard} of all its fenced volumes, unfence
 *
 * [controller] calls may come on any node that has the driver, each on another, so they keep
 * nothing on the node. "epoch" is below 2^53 and grows with every change of a volume's
 * attachments. A controller call with a lower epoch than one seen before is late, and should be
 * refused with SKEP_E_PRECONDITION. An equal epoch is a repetition.
 *
 * These must work promptly on a node that is fenced or can't reach the storage: configure, probe
 * (which stays ready), capabilities, node_info, restore, restore_done, unpublish and
 * unstage{discard}. restore_done never deletes or unmounts a cluster volume.
 *
 * "secrets" are those that the user gave to a cluster volume. Only a driver with the capability
 * "secrets" gets any.
 *
 * Local volumes may have snapshots too. A backup then pauses a container only for the snapshot. A
 * driver that can also send them can keep a standby copy of a volume on another node:
 *
 *     on the first node:   snapshot, send, and later again with the last snapshot as the base
 *     on the second node:  create, receive ... receive, and to take over: revert, publish
 *
 * A snapshot's name stands for the same files on all nodes, so either node can send to the other.
 * A driver that runs out of space may delete the snapshots of a local volume that has holders.
 *
 * An absent stage, unstage, attach, detach or unfence counts as success. Without node_info, a node
 * is named by its id.
 *
 * skep/abi.h explains the notation of the operations.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_VOLUME_H
#define SKEP_VOLUME_H

#include "skep/abi.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SKEP_VOLUME_1 "skep.volume/1"

/* What a driver with cluster volumes supports.
 * Object ClusterCapabilities:
 *   nodes   single|multi = single    How many nodes can use a volume at a time. With single, every
 *                                    volume is a cluster volume.
 *   fence?  none|volume|node = none  What a fence cuts a node off from: one volume, or all of the
 *                                    driver's. With none, the driver can't fence.
 *   managers_only?  bool             Controller calls come on managers only.
 *   attaches?       bool             Only attach gives a node a volume. So a late stage can't take it
 *                                    from another node, and the host needn't guard against that.
 *   secrets?        bool             A volume may have secrets.
 *   topology?       bool             create heeds the required and preferred topologies. */

/* A part of the cluster, such as a zone. It holds the nodes whose node_info has all its segments.
 * Object Topology:
 *   segments  map  For example {"zone": "a"}. */

/* The reply of skep.base/1 capabilities.
 * Object VolumeCapabilities:
 *   scope?    local|global = local  Whether a name is unique on this node or in the cluster.
 *   cluster?  ClusterCapabilities   Only a driver with this field has cluster volumes.
 *   snapshots?  bool                Its local volumes have snapshots, which get lists.
 *   sends?      bool                It also has send, receive and revert. Its create takes the option
 *                                   "from" with VOLUME@SNAPSHOT, and no "source". The new volume then
 *                                   has that snapshot's files, and outlives it. */

/* A snapshot of a local volume.
 * Object LocalSnapshot:
 *   snapshot  id
 *   path      path  A directory with its files, in the host's mount namespace. The host only reads. */

/* A mount that the driver has made.
 * Object VolumeMount:
 *   volume  id
 *   path    path */

typedef struct skep_volume_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* Creates a volume. The same name and arguments return the same reply. An error leaves nothing
   * behind.
   *
   * Request CreateVolume:
   *   volume           id
   *   options?         map      The user's driver-specific --opt values.
   *   capacity_bytes?  int 1..  The requested capacity in bytes. Default: no limit.
   *   secrets?         secrets
   *   cluster?         bool     It is a cluster volume. The call is then a controller call, and
   *                             adopts a volume that the storage has already.
   *   multi_node?      bool     Several nodes may use this cluster volume at a time.
   *   limit_bytes?     int 1..  The greatest capacity that the user accepts. Default: any.
   *   required?        [Topology]
   *                             It must be reachable from at least one of these.
   *   preferred?       [Topology]
   *                             Where it should be reachable, the best first.
   *   source?          json     If the option "from" is VOLUME@SNAPSHOT: what snapshot returned.
   * Reply CreatedVolume:
   *   handle           json     The host stores it and passes it back. Include a version number.
   *   capacity_bytes?  int 0..  The most it can hold, in bytes; may be more than was asked for.
   *                             Default: no limit of its own.
   *   accessible?      [Topology]
   *                             Where a cluster volume is reachable. Default: on every node.
   * Errors:
   *   EXISTS         the name exists with other arguments
   *   INVALID        an option that the driver does not know, or a bad value; the message names it
   *   EXHAUSTED      no space
   * [changes volume] [120 s] */
  skep_call create;

  /* Deletes a volume. Afterwards its data is inaccessible, even after a crash. If there is a lot of
   * it, its space may be reclaimed later.
   *
   * Request RemoveVolume:
   *   volume    id
   *   handle?   json
   *   force?    bool  Remove it even if its data can't be reached.
   *   cluster?  bool  It is a cluster volume, and this is a controller call.
   *   secrets?  secrets
   * Errors:
   *   BUSY  it is in use; the message names a holder
   * [changes volume] [120 s] [removes] */
  skep_call remove;

  /* Describes one volume.
   *
   * Request:
   *   volume           id
   * Reply Volume:
   *   volume           id
   *   handle           json     The handle that create returned; any JSON.
   *   options?         map      The user's driver-specific --opt values.
   *   capacity_bytes?  int 0..  The most it can hold, in bytes. Default: no limit of its own.
   *   path?            path     Where it is published, when that is the same for all holders.
   *                             Default: not published, or not the same.
   *   status?          object   Human-readable details, shown by `volume inspect`.
   *   snapshots?       [LocalSnapshot]
   *                             Those of a local volume. list may leave them out.
   * Errors:
   *   NOTFOUND  there is no such volume
   * [reads volume] */
  skep_call get;

  /* Lists all volumes, or one page. A volume that exists throughout a paged listing appears once.
   * Leaves out cluster volumes; never called on a "single" driver.
   *
   * Request:
   *   max?     int 1.. = 0  The maximum number to return. Default: all.
   *   token?   text 1..     The previous page's next token. Default: from the beginning.
   * Reply VolumePage:
   *   volumes  [Volume]     In an order chosen by the driver.
   *   next?    text 1..     The token for the next page. Default: this is the last page.
   * [reads] */
  skep_call list;

  /* Makes the volume's data reachable at a path, for one more holder. The same holder always gets
   * the same path.
   *
   * Request PublishVolume:
   *   volume      id
   *   handle?     json
   *   holder      id       The container that will use the volume.
   *   holders     [id]     All other current holders.
   *   read_only?  bool     This holder will not write; the host enforces it.
   *   secrets?    secrets
   * Reply:
   *   path        path     A directory in the host's mount namespace.
   * Errors:
   *   NOTFOUND      there is no such volume
   * [changes volume] [60 s] */
  skep_call publish;

  /* Removes a holder. If no holder remains, unmounts what publish mounted.
   *
   * Request UnpublishVolume:
   *   volume   id
   *   handle?  json
   *   holder   id
   *   holders  [id]  The remaining holders.
   * [changes volume] [60 s] [removes] */
  skep_call unpublish;

  /* Measures a volume. May be slow (it may count files), so it keeps checking cancelled and its
   * deadline, and stops with SKEP_E_CANCELLED or SKEP_E_DEADLINE.
   *
   * Request:
   *   volume            id
   * Reply VolumeUsage:
   *   used_bytes        int 0..  The space that its data takes.
   *   available_bytes?  int 0..  How much can still be written, in bytes. Default: unknown.
   * Errors:
   *   NOTFOUND  there is no such volume
   * [reads volume] */
  skep_call usage;

  /* Lists this driver's current mounts on the node.
   *
   * Reply:
   *   mounts  [VolumeMount]  One entry per mount point.
   * [reads] */
  skep_call mounts;

  /* Prepares a cluster volume on a node; it is the node's first call for that volume. It is
   * repeated before every publish and after an expand, and must be cheap then. Grows the file
   * system if the device has grown. Never creates a volume. Requires unstage.
   *
   * Request StageVolume:
   *   volume           id
   *   handle           json
   *   options?         map        The user's driver-specific --opt values.
   *   context?         json       What attach returned, any JSON.
   *   capacity_bytes?  int 1..    The capacity that create or expand returned last. Default:
   *                               unknown.
   *   epoch?           epoch = 0
   *   secrets?         secrets
   * Errors:
   *   NOTFOUND      there is no such volume
   *   PRECONDITION  the storage refuses this node because it is fenced; it means nothing else
   * [changes volume] [120 s] [optional] */
  skep_call stage;

  /* Undoes stage, after the last unpublish on a node. On success the node writes no more, and has
   * forgotten the volume.
   *
   * Request UnstageVolume:
   *   volume    id
   *   handle    json
   *   discard?  bool  Write nothing more, flush nothing and don't wait for the storage.
   * Errors:
   *   BUSY  something on the node still uses it
   * [changes volume] [120 s] [optional] [removes] */
  skep_call unstage;

  /* Returns this node's name for attach and fence.
   *
   * Reply VolumeNode:
   *   node       text 1..256  The driver's own name for this node.
   *   topology?  map          The node's location, in the driver's terms; at most 16 segments.
   * Errors:
   *   PRECONDITION  the driver waits for something, such as a service of the cluster; the node gets
   *                 no new volumes of it, and the host keeps asking
   * [reads] [optional] */
  skep_call node_info;

  /* Makes a volume reachable from a node. Requires detach.
   *
   * Request AttachVolume:
   *   volume    id
   *   handle    json
   *   node      text 1..256  The name that node_info returned on that node.
   *   epoch?    epoch = 0
   *   secrets?  secrets
   * Reply:
   *   context?  json       Data for stage on that node.
   * Errors:
   *   NOTFOUND      no such volume, or no such node
   *   PRECONDITION  it is for one node and attached elsewhere, or the epoch is late
   * [changes volume] [120 s] [optional] [controller] */
  skep_call attach;

  /* Undoes attach. Succeeds if the volume isn't attached to that node.
   *
   * Request DetachVolume:
   *   volume   id
   *   handle   json
   *   node     text 1..256  As for attach.
   *   epoch?   epoch = 0
   *   force?   bool       Detach even if the node has not released it.
   *   fenced?  bool       The node is known not to write any more.
   *   secrets?  secrets
   * Errors:
   *   PRECONDITION  force without fenced, since the node may still write; or the epoch is late
   * [changes volume] [120 s] [optional] [removes] [controller] */
  skep_call detach;

  /* Makes a volume larger. Never shrinks it.
   *
   * Request ExpandVolume:
   *   volume          id
   *   handle          json
   *   capacity_bytes  int 1..  The requested capacity.
   *   limit_bytes?    int 1..  As in create.
   *   secrets?        secrets
   * Reply:
   *   capacity_bytes  int 0..  The new capacity.
   * Errors:
   *   NOTFOUND   there is no such volume
   *   EXHAUSTED  no space
   * [changes volume] [120 s] [optional] [controller] */
  skep_call expand;

  /* Makes the storage refuse a node; for the capability "fence". Once it has succeeded, no write of
   * that node can land after the next stage elsewhere. Must not need that node.
   *
   * Request: AttachVolume
   * Errors:
   *   PRECONDITION  the epoch is late
   * [changes volume] [optional] [controller] */
  skep_call fence;

  /* Lifts the fence. Called on the fenced node itself.
   *
   * Request: AttachVolume
   * Errors:
   *   BUSY  the node still has a mapping that the fence covers
   * [changes volume] [optional] */
  skep_call unfence;

  /* Keeps the data as a power cut would leave it. Succeeds if the snapshot exists. Requires
   * remove_snapshot. For a local volume it is no controller call, and removing the volume removes its
   * snapshots.
   *
   * Request SnapshotVolume:
   *   volume    id
   *   handle    json
   *   snapshot  id    Its name, chosen by the user and unique for this volume.
   *   source?   json  For remove_snapshot: what snapshot returned, unless that reply was lost.
   *   secrets?  secrets
   * Reply:
   *   source?   json  Identifies the snapshot for create and remove_snapshot; at most 1 KiB.
   * Errors:
   *   NOTFOUND  there is no such volume
   * [changes volume] [120 s] [optional] [controller] */
  skep_call snapshot;

  /* Deletes a snapshot.
   *
   * Request: SnapshotVolume
   * [changes volume] [120 s] [optional] [removes] [controller] */
  skep_call remove_snapshot;

  /* Writes a snapshot of a local volume to the FIFO, in any format that receive reads. The driver may
   * block a thread for it, but must notice when the call is cancelled.
   *
   * Request TransferSnapshot:
   *   volume    id
   *   handle    json
   *   snapshot  id
   *   base?     id    A snapshot that both nodes have. Only the difference to it travels.
   *   fifo      path  A FIFO whose ends the host holds open.
   * Errors:
   *   NOTFOUND   there is no such volume, snapshot or base
   *   EXHAUSTED  the volume needs the space that the snapshot holds
   * [waits volume] [optional] */
  skep_call send;

  /* Adds a snapshot to a volume without holders, from what send has written on another node. That
   * node may be hostile, so the stream must reach nothing but the new snapshot. After a success the
   * snapshot outlasts a power cut; after an error or a crash it doesn't exist. The other snapshots stay
   * as they are. The volume's own files are undefined until revert.
   *
   * Request: TransferSnapshot
   * Errors:
   *   NOTFOUND   there is no such volume or base
   *   EXISTS     the volume has that snapshot
   *   INVALID    the stream is cut or damaged
   *   EXHAUSTED  it would take space that volumes with holders may need
   * [waits volume] [optional] */
  skep_call receive;

  /* Replaces the files of a local volume by those of its snapshot, which stays. After a crash the volume
   * has the old files or the new.
   *
   * Request: SnapshotVolume
   * Errors:
   *   NOTFOUND  there is no such volume or snapshot
   *   BUSY      it has holders
   * [changes volume] [120 s] [optional] */
  skep_call revert;
} skep_volume_1;

#ifdef __cplusplus
}
#endif
#endif
