// Redirects binds of Docker's socket and data folder, common in Swarm stack files, to skep's own:
//
//   /var/run/docker.sock, /run/docker.sock   the node's skep API
//   /var/lib/docker/containers               the logs: ID/ID-json.log
//   /var/lib/docker/volumes                  the local volumes: NAME/_data
//   /var/lib/docker                          logs and volumes, each below the bind's target
//
// Other paths below /var/lib/docker are not redirected. With the service label `skep.api=host`,
// nothing is (docs/internals/containers.md#dockers-paths). Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::model {

// The absolute paths on a node that replace Docker's socket, log folder and volume folder.
struct NodePaths {
  std::string api_socket;
  std::string logs;
  std::string volumes;
};

// Computes TaskSpec::binds_host_paths. skep normally redirects a bind of Docker's socket or data
// folder to its own equivalent, and the label skep.api=host turns that off. True only if the spec
// has both the label and such a bind, so that adding a label without effect restarts no task.
bool wants_host_paths(const ServiceSpec& spec);

// Computes TaskSpec::reads_api_only: whether the spec has the label skep.api=read.
bool wants_read_api(const ServiceSpec& spec);

// Whether the task binds skep's API as Docker's socket, only read-only, and no label decides its rights.
// Once it is TaskSpec::confined, it can then change nothing, but sees the environments of its node's containers.
bool binds_socket_read_only(const TaskSpec& task);

// The task's mounts, with binds of Docker's paths redirected to `paths`.
std::vector<Mount> node_mounts(const TaskSpec& task, const NodePaths& paths);

// A container may bind-mount the node's /run or /var/run, and also have skep's API socket mounted
// as docker.sock inside that folder. If so, returns the folder's mount, and otherwise null. The
// result points into `mounts`, which comes from node_mounts().
const Mount* bind_around_socket(const std::vector<Mount>& mounts, const NodePaths& paths);

// `folder` is a bind mount of the node's /run. Mounting the API socket inside it would create the
// mount point docker.sock in the node's real /run, if that file is missing. To avoid that, this
// returns mounts to use instead of `folder`: a tmpfs, and inside it one bind mount for each of the
// folder's entries, which `names` lists.
std::vector<Mount> split_bind(const Mount& folder, const std::vector<std::string>& names);

// Returns a warning if the task bind-mounts Docker's whole data folder, or a part of it for which
// skep has no equivalent (anything but logs and volumes). Otherwise returns "".
std::string docker_paths_warning(const TaskSpec& task);

}  // namespace skep::model
