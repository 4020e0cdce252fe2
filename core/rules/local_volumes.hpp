// Determines which of a slot's volumes tie it to a node.
//
// A volume is *local* unless something says that it is shared: on any other node the same name then
// refers to different data. That is the safe side. Taking a share for local costs a wait or a second
// copy; taking three folders for one share loses data. Pure; any thread.
//
// The rules: docs/reference/semantics.md#local-volumes
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/data.hpp"

namespace skep::model {

// What a slot does if it can't run on the node with its local data: wait (`pin`), or start elsewhere
// without it (`move`). Without the label skep.volumes it waits. A global service's slot has no other node.
VolumePolicy volume_policy(const ServiceSpec& spec);

// Whether the spec itself keeps its tasks from running on one node, so that each place has its own data.
bool runs_apart(const ServiceSpec& spec);
// Whether no node can run two of its replicas.
bool has_one_replica_per_node(const ServiceSpec& spec);
// How many of its tasks run at a time; 0 in the global modes.
uint64_t concurrent_tasks(const ServiceSpec& spec);

// Whether the label skep.volume-overlap lets an old and a new task write to the same data.
bool allows_overlap(const ServiceSpec& spec);
// Whether updates and rollbacks to this spec are stop-first, whatever order it asks for. That is so
// if its tasks write to local data, or its only task to a share, because two database servers on one
// volume corrupt it. `is_local` tells of a mount whether its volume may be local, as
// data::may_be_local() does.
using IsLocal = std::function<bool(const Mount&)>;
bool must_stop_first(const ServiceSpec& spec, const IsLocal& is_local);

// Volume label: Whether all nodes see the same files in this volume (`true`), or each has its own
// (`false`). The default is `true` for NFS, CIFS and other network file systems, and for a driver
// with the scope `global`. A volume of the driver `local` without a `device` is never shared.
// Example: skep.shared=true
inline constexpr std::string_view kSharedLabel = "skep.shared";

// Where a volume keeps its files.
enum class Storage : uint8_t { local, shared, memory };

// The storage of a volume with this driver and these labels. `of_driver` is what the driver says of
// all its volumes.
Storage storage_of(const VolumeDriverConfig& driver, const Labels& volume_labels,
                   Storage of_driver = Storage::local);
// Whether the mount is of a named volume that is local, as far as the mount itself tells. Its
// driver, or a volume that exists already, may still be shared: the volume's record knows that.
bool may_be_local(const Mount& mount);

// Whether a service might keep its data in a writable bind mount of this host path. False for
// sockets, and for system paths such as /run.
bool is_data_path(const std::string& path);
// Whether all programs use the path for what they can do without, as with /tmp. Below /var/log, one may have its own.
bool is_scratch_path(const std::string& path);
// Whether the path is the machine's own, as /tmp, /var/log and /usr/bin are. It then counts as data only
// under a label that says so.
bool is_machine_path(const std::string& path);
// Whether the path is, or contains, a part of a machine's own system. Each node has that, so nobody needs another
// node's, and a restore mustn't put it in place of a new machine's.
bool is_machines_own(const std::string& path);
// Whether the mount is a writable bind of a path that may hold data.
bool is_data_bind(const Mount& mount);
// Returns the source paths of the binds that tie a slot to a node. Each is treated as a local volume
// whose name is its path.
std::vector<std::string> data_binds(const TaskSpec& task, const Labels& service_labels);
inline bool names_a_bind(std::string_view volume) {
  return volume.starts_with('/');
}
// The name of a volume's or a bind's row (Data::name).
std::string data_name(const std::string& volume);

// Expands the template in `text`, a field of one of the task's mounts. `node` is null if the task
// isn't placed yet; a template that depends on the task's id or on the node then yields "".
std::string mount_text(const std::string& text, const Task& task, const ServiceSpec& spec,
                       const Node* node);

// Whether `source`, the name in a mount, differs between two tasks of one slot on one node. No later
// task can mount such a volume.
bool is_named_by_task(const std::string& source, const Task& task, const ServiceSpec& spec);

// Whether the name of one of the task's volumes depends on its node or its id, as
// "data-{{.Node.Hostname}}" does. Such a volume ties no slot to a node.
bool has_volume_named_by_node(const Task& task, const ServiceSpec& spec);

// Lists the local volumes that `task` passes on to the next task in its slot, with templates
// expanded. So "data-{{.Task.Slot}}" is listed, but a name made from the task's id or its node
// isn't. Returns nothing for a global service or job.
//
// Anonymous volumes are taken from the status of `task` alone. To include those of the slot's
// earlier tasks, use data::slot_volumes().
std::vector<std::string> slot_volumes(const Task& task, const ServiceSpec& spec);

// Computes the id of the VolumeClaim that records which node has `volume` for the replica (slot) of
// `task`. That record need not exist. All such ids of one replica have the same upper half, so the
// records are adjacent in the store. Never change this computation, because the ids are persisted.
VolumeClaimId claim_id(const Task& task, std::string_view volume);

// Returns a warning that a replica has moved away from the node on which it used the local volume
// `claim.volume`, and is now on `hostname`. Requires: `claim` records such a move.
std::string move_warning(const VolumeClaim& claim, const std::string& hostname);

// Shared local volumes: all services that mount one see the same folder, as under Docker Compose.
//
// core/scheduler/groups.hpp keeps those services on one node. Pure; any thread.

// Whether the service's tasks run with all others that mount the same data. They do unless the spec or
// the label skep.volumes says otherwise.
bool shares_volumes(const ServiceSpec& spec);
// Whether it has the label skep.volumes=share. Its tasks then wait rather than use two copies of a volume.
bool insists_on_sharing(const ServiceSpec& spec);

// Whether replicas that have shared their data by default are now free of it. `after` is null if the service
// was removed, and so may come back with a label.
bool stops_sharing(const ServiceSpec& before, const ServiceSpec* after);

// The volumes that the service would share: those that it mounts, that may be local, and whose names
// contain no template.
std::vector<std::string> shareable_volumes(const ServiceSpec& spec);

// The declarations below let a slot's anonymous volumes pass to its next task, as under Compose.
//
// A mount without a source, or a VOLUME line of an image, gets a volume that the node names after the
// slot and the path, such as "shop_db.1.anon-var-lib-mysql-1a2b3c4d". The node *observes* it, and reports
// its name in the task's status once the program has written to it. From then on it is an ordinary local
// volume. Until then the managers store nothing about it, and the next task gets a new one, with the
// files of its own image. Pure; any thread.
//
// The rules: docs/reference/semantics.md#anonymous-volumes

// An image can declare volumes (VOLUME in a Dockerfile). The managers track at most this many of
// them per task, in addition to the mounts in the task's spec.
inline constexpr size_t kImageVolumesMax = 16;

// Service label: Whether a replica's anonymous volumes always pass to its next task (`keep`), or are
// removed with each task (`remove`). By default they pass on once the program has written to them,
// except in a job.
// Example: skep.anonymous-volumes=remove
inline constexpr std::string_view kAnonymousVolumesLabel = "skep.anonymous-volumes";

// Whether a service with these labels keeps its anonymous volumes from the start.
bool keeps_anonymous_volumes(const Labels& service_labels);
// Whether it keeps them once they are written.
bool observes_anonymous_volumes(const ServiceSpec& spec);
inline bool may_keep_anonymous_volumes(const ServiceSpec& spec) {
  return observes_anonymous_volumes(spec) || keeps_anonymous_volumes(spec.labels);
}

// The name prefix of the anonymous volumes that the slot of `task` keeps between its tasks.
std::string anonymous_volume_prefix(const Task& task);

// The name of the anonymous volume that a slot keeps for the path `target`. Never change the
// result: existing volumes have these names.
std::string anonymous_volume_name(const std::string& prefix, const std::string& target);

// Returns those of the volume `names` that are named like an anonymous volume of `task`'s slot.
// Leaves out a volume if the task's `spec` now mounts something else at that volume's path. Empty
// if the service doesn't keep anonymous volumes.
std::vector<std::string> anonymous_volumes_among(const Task& task, const ServiceSpec& spec,
                                                 std::vector<std::string> names);

}  // namespace skep::model
