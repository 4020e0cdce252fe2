// Redirects binds of Docker's socket and data folder, common in Swarm stack files, to skep's own:
//
//   /var/run/docker.sock, /run/docker.sock   the node's skep API
//   /var/lib/docker/containers               the logs: ID/ID-json.log
//   /var/lib/docker/volumes                  the local volumes: NAME/_data
//   /var/lib/docker                          logs and volumes, each below the bind's target
//
// Other paths below /var/lib/docker are not redirected. With the service label `skep.api=host`,
// nothing is (docs/decisions/0040-dockers-paths-lead-to-skep.md). Pure; any thread.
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

// Computes TaskSpec::binds_host_paths: the spec has the label skep.api=host and binds one of
// Docker's paths. Without such a bind it is false, so that the label alone replaces no task.
bool wants_host_paths(const ServiceSpec& spec);

// Computes TaskSpec::reads_api_only: whether the spec has the label skep.api=read.
bool wants_read_api(const ServiceSpec& spec);

// The task's mounts, with binds of Docker's paths redirected to `paths`.
std::vector<Mount> node_mounts(const TaskSpec& task, const NodePaths& paths);

// The bind of /run or /var/run in which the API's socket is to be mounted as docker.sock, or null.
// `mounts` are from node_mounts(), and the result points into them.
const Mount* bind_around_socket(const std::vector<Mount>& mounts, const NodePaths& paths);

// The mounts that replace the result of bind_around_socket() if the node has no docker.sock: a
// tmpfs, and in it a bind of each of the folder's entries `names`. The socket's mount point can
// then be made without writing to the node.
std::vector<Mount> split_bind(const Mount& folder, const std::vector<std::string>& names);

// A warning about a bind whose contents differ from what Docker provides; empty if there is none.
std::string docker_paths_warning(const TaskSpec& task);

}  // namespace skep::model
