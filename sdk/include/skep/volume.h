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
 * Capabilities: {"scope": "local" (default) | "global", "sharing"?: ["all" (always), "readonly",
 * "onewriter", "none"], "cluster"?: {"nodes": "single" | "multi", "fence"?: "none" (default) |
 * "volume" | "node"}}. The sharing modes are Docker's (cluster volumes, AccessMode.Sharing).
 *
 * Only a driver with "cluster" has cluster volumes. With "single", a volume is for one node at a
 * time, and every volume of the driver is a cluster volume. "fence" says what a fence cuts a node
 * off from: one volume, or all of the driver's. The host enforces sharing between the tasks of a
 * cluster volume, and passes no "sharing". The life of such a volume:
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
 * Slots marked optional may be NULL. An absent stage, unstage, attach, detach or unfence counts
 * as success. Without node_info, a node is named by its id.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_VOLUME_H
#define SKEP_VOLUME_H

#include "skep/abi.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SKEP_VOLUME_1 "skep.volume/1"
typedef struct skep_volume_1 {
  uint32_t struct_size;
  uint32_t reserved;
  /* {"volume": NAME, "options"?: {K: V}, "capacity_bytes"?: N, "sharing"?: "all" (default),
   * "secrets"?: {K: V}, "cluster"?: BOOL} -> {"handle": ANY, "capacity_bytes"?: N}. The same name
   * and arguments return the same reply; different arguments are SKEP_E_EXISTS. An error leaves
   * nothing behind. Unknown option or bad value: SKEP_E_INVALID, naming the option. Unsupported
   * sharing mode: SKEP_E_UNIMPLEMENTED. No space: SKEP_E_EXHAUSTED. With cluster it is a
   * [controller] call, and adopts a volume that the storage has already. 120 s. */
  skep_call create;
  /* {"volume", "handle"?, "force"?: BOOL, "cluster"?: BOOL} -> {}. Afterwards the data is
   * inaccessible, even after a crash. If there is a lot of it, its space may be reclaimed later.
   * If the volume is held: SKEP_E_BUSY, naming a holder. Succeeds if the volume is unknown. force
   * removes it even if its data can't be reached. With cluster it is a [controller] call. 120 s. */
  skep_call remove;
  /* {"volume"} -> VOLUME = {"volume", "handle", "options"?: {K: V}, "capacity_bytes"?: N, "path"?: PATH (as
   * published, when it is the same for all holders), "status"?: {K: ANY}}. SKEP_E_NOTFOUND if there is none. */
  skep_call get;
  /* {"max"?: N, "token"?: TEXT} -> {"volumes": [VOLUME..], "next"?: TOKEN}. Returns at most max
   * volumes (default: all), continuing from token. A volume that exists throughout a paged
   * listing appears once. Leaves out cluster volumes; never called on a "single" driver. */
  skep_call list;
  /* {"volume", "handle"?, "holder": ID, "holders": [ID..] (all the others), "read_only"?: BOOL,
   * "secrets"?: {}} -> {"path": PATH}. Repeating the request returns the same path. If the
   * volume's sharing mode forbids another holder: SKEP_E_PRECONDITION, naming the current one.
   * Unknown volume: SKEP_E_NOTFOUND. 60 s. */
  skep_call publish;
  /* {"volume", "handle"?, "holder", "holders": [ID..] (the remaining ones)} -> {}. If no holder
   * remains, unmounts what publish mounted. Succeeds if the holder or volume is unknown. 60 s. */
  skep_call unpublish;
  /* {"volume"} -> {"used_bytes": N, "available_bytes"?: N}. May be slow (it may count files), so
   * it keeps checking cancelled and its deadline, and stops with SKEP_E_CANCELLED or
   * SKEP_E_DEADLINE. */
  skep_call usage;
  /* {} -> {"mounts": [{"volume", "path"}]}: what this driver has mounted on the node at this moment. */
  skep_call mounts;
  /* Optional, with unstage. {"volume", "handle", "options"?, "context"? (from attach),
   * "capacity_bytes"?, "epoch"?} -> {}. The first that a node hears of a cluster volume. It is
   * repeated before every publish and after an expand, and must be cheap then. Grows the file
   * system if the device has grown. Never creates a volume: SKEP_E_NOTFOUND. SKEP_E_PRECONDITION
   * means that the storage refuses this node because it is fenced, and nothing else. 120 s. */
  skep_call stage;
  /* Optional, with stage. {"volume", "handle", "discard"?: BOOL} -> {}. After the last unpublish
   * on a node. On success the node writes no more, and has forgotten the volume. With discard,
   * writes nothing more, flushes nothing and doesn't wait for the storage. 120 s. */
  skep_call unstage;
  /* Optional. {} -> {"node": TEXT, "topology"?: {K: V}}: this node's name for attach and fence. */
  skep_call node_info;
  /* Optional, with detach. {"volume", "handle", "node", "epoch"?} -> {"context"?: ANY}. 120 s.
   * [controller] */
  skep_call attach;
  /* Optional, with attach. {"volume", "handle", "node", "epoch"?, "force"?: BOOL, "fenced"?: BOOL}
   * -> {}. force without fenced is SKEP_E_PRECONDITION: the old holder may still write. Succeeds
   * if the volume isn't attached to that node. 120 s. [controller] */
  skep_call detach;
  /* Optional. {"volume", "handle", "capacity_bytes"} -> {"capacity_bytes": N}. Never shrinks. 120 s.
   * [controller] */
  skep_call expand;
  /* Optional, with the capability "fence". {"volume", "handle", "node", "epoch"} -> {}. Once it has
   * succeeded, no write of that node can land after the next stage elsewhere. Must not need that
   * node. [controller] */
  skep_call fence;
  /* Optional. {"volume", "handle", "node", "epoch"} -> {}. Lifts the fence. Called on the fenced
   * node itself. SKEP_E_BUSY while that still has a mapping that the fence covers. */
  skep_call unfence;
  /* Optional, with remove_snapshot. {"volume", "handle", "snapshot": NAME} -> {}. Keeps the data as
   * a power cut would leave it. Succeeds if the snapshot exists. 120 s. [controller] */
  skep_call snapshot;
  /* Optional, with snapshot. {"volume", "handle", "snapshot"} -> {}. Succeeds if the snapshot is
   * unknown. 120 s. [controller] */
  skep_call remove_snapshot;
} skep_volume_1;

/* skep.base/1 restore of a volume: {"id": NAME, "handle": ANY, "holders": [ID..]}. */

#ifdef __cplusplus
}
#endif
#endif
