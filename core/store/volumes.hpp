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

// Checks that `name` is valid for a new cluster volume. It must not be the name of a service's
// local volume, or of a volume that a standalone container uses. Scans all services and
// VolumeClaims. Errors: invalid, conflict.
Status check_new_volume_name(const View& view, const std::string& name);

}  // namespace skep::store
