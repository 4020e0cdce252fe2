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
 * "onewriter", "none"]}. These are Docker's terms (cluster volumes, AccessMode.Sharing).
 *
 * Slots marked optional may be NULL. No host calls the slots for managers and movable volumes
 * yet.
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
   * "secrets"?: {K: V}} -> {"handle": ANY, "capacity_bytes"?: N}. The same name and arguments
   * return the same reply; different arguments are SKEP_E_EXISTS. An error leaves nothing
   * behind. Unknown option or bad value: SKEP_E_INVALID, naming the option. Unsupported sharing
   * mode: SKEP_E_UNIMPLEMENTED. No space: SKEP_E_EXHAUSTED. 120 s. */
  skep_call create;
  /* {"volume", "handle"?, "force"?: BOOL} -> {}. Afterwards the data is inaccessible, even after
   * a crash. If there is a lot of it, its space may be reclaimed later. If the volume is held:
   * SKEP_E_BUSY, naming a holder. Succeeds if the volume is unknown. force removes it even if
   * its data can't be reached. 120 s. */
  skep_call remove;
  /* {"volume"} -> VOLUME = {"volume", "handle", "options"?: {K: V}, "capacity_bytes"?: N, "path"?: PATH (as
   * published, when it is the same for all holders), "status"?: {K: ANY}}. SKEP_E_NOTFOUND if there is none. */
  skep_call get;
  /* {"max"?: N, "token"?: TEXT} -> {"volumes": [VOLUME..], "next"?: TOKEN}. Returns at most max
   * volumes (default: all), continuing from token. A volume that exists throughout a paged
   * listing appears once. */
  skep_call list;
  /* {"options"?, "capacity_bytes"?, "sharing"?} -> {}. Checks whether create would accept these.
   * Changes nothing. */
  skep_call validate;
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
  /* Optional, with stage: {"volume", "handle"} -> {}. Once on a node before its first publish. */
  skep_call stage;
  /* Optional, with stage. {"volume", "handle"} -> {}. After the last unpublish on a node. */
  skep_call unstage;
  /* Optional. {} -> {"node": TEXT, "topology"?: {K: V}}: this node's name for attach. */
  skep_call node_info;
  /* Optional, with detach, on a manager. {"volume", "handle", "node"} -> {"context"?: ANY}. 120 s. */
  skep_call attach;
  /* Optional, on a manager. {"volume", "handle", "node", "force"?: BOOL, "fenced"?: BOOL} -> {}. force without
   * fenced is SKEP_E_PRECONDITION: the old holder may still write. 120 s. */
  skep_call detach;
  /* Optional. {"volume", "handle", "capacity_bytes"} -> {"capacity_bytes": N}. Never shrinks. 120 s. */
  skep_call expand;
  /* Optional. {} -> {"total_bytes"?: N, "available_bytes": N}: the capacity left for new
   * volumes. */
  skep_call capacity;
} skep_volume_1;

/* skep.base/1 restore of a volume: {"id": NAME, "handle": ANY, "holders": [ID..]}. */

#ifdef __cplusplus
}
#endif
#endif
