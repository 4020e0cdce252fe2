// Store queries about volumes, shared by the scheduler, the planner and the API.
//
// They have no indexes of their own, so their comments say which rows they scan. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/store/view.hpp"

namespace skep::store {

// The cluster volume with exactly this name, since case matters in volumes' names; else null.
Row<model::ClusterVolume> volume_named(const View& view, std::string_view name);

// The cluster volume driver `name`, as some node reports it, preferably a manager. Scans the nodes.
std::optional<model::ClusterDriver> cluster_driver(const View& view, std::string_view name);

// Fills in the inputs that the volume's driver needs from other stored objects: the contents of the
// volume's secrets and, if the volume is being created from a snapshot, that snapshot. Pass a copy
// of the volume, because the result must not be stored or shown.
void add_driver_inputs(const View& view, model::ClusterVolume& volume);

// Whether the node is down or was removed.
bool is_silent(const View& view, model::NodeId node);

// `user` is an entry in the list of who uses a cluster volume. If it refers to a task that should
// still run and hasn't ended, returns that task. Otherwise returns null.
Row<model::Task> live_task(const View& view, const model::VolumeUser& user);

// Returns the records of which node has each local volume of the task's slot, even for volumes that
// the slot no longer mounts. This is cheap: it reads no other slot's records.
std::vector<Row<model::VolumeClaim>> slot_claims(const View& view, const model::Task& task);

// Whether `claim` is of a volume that the task's spec names after the claim's node. Only a restore
// writes such a claim, to lead the slot's first task to its data.
bool is_named_after_node(const View& view, const model::Task& task,
                         const model::VolumeClaim& claim);

// The names of the local volumes that tie the task to a node: those from model::slot_volumes(), the
// anonymous volumes that it inherits from earlier tasks of its slot, and those that a restore has
// named after a node. Scans the slot's VolumeClaim rows.
std::vector<std::string> slot_volumes(const View& view, const model::Task& task);

// Whether the task's spec, or the volumes chosen for the task so far, include the volume `name`.
// A name may be the clean path of a bind. If it stands for a folder of the node, as that or a volume
// with `o=bind` does, whatever the task binds from inside that folder counts too.
bool mounts_volume(const View& view, const model::Task& task, std::string_view name);
bool mounts_any_volume(const View& view, const model::Task& task,
                       const std::vector<std::string>& names);

// Checks that `name` is valid for a new cluster volume. It must not be the name of a service's
// local volume, or of a volume that a standalone container uses. Scans all services and
// VolumeClaims. Errors: invalid, conflict.
Status check_new_volume_name(const View& view, const std::string& name);

}  // namespace skep::store
