// Cluster volumes in the API. Docker's routes for volumes serve both kinds, and call these.
//
// The storage follows a request in the background. Unlike in Docker, the answer waits for that, so
// that a wrong option or a storage that is down is an error of the command. All on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/api/context.hpp"

namespace skep::api {

// By name or id. Null on a worker, and if this node has a volume of its own with that name.
store::Row<model::ClusterVolume> find_cluster_volume(const Context& context,
                                                     const std::string& name);

// Leaves out what `role` may not see. Any thread.
std::string cluster_volume_json(const store::View& view, model::ClusterVolume volume, Role role);

// Both return the route's answer. Errors: those of planner::change_volume(); invalid if the driver
// refuses; unavailable if the storage hasn't followed yet, and is still being asked.
asio::awaitable<Result<Response>> create_cluster_volume(Context& context,
                                                        model::ClusterVolumeSpec spec);
asio::awaitable<Result<Response>> remove_cluster_volume(Context& context, model::VolumeId id,
                                                        bool force);

}  // namespace skep::api
