// Binds of Docker's socket and data folder, which stack files for Swarm are full of.
//
//   /var/run/docker.sock, /run/docker.sock   the node's skep API
//   /var/lib/docker/containers               the logs: ID/ID-json.log
//   /var/lib/docker/volumes                  the local volumes: NAME/_data
//   /var/lib/docker                          those two, each below the bind's target
//
// Any other path below /var/lib/docker is the machine's own. So are all of them with the service
// label `skep.api=host` (docs/decisions/0040-dockers-paths-lead-to-skep.md). Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::model {

// Where a node has skep's counterparts. All are absolute.
struct NodePaths {
  std::string api_socket;
  std::string logs;
  std::string volumes;
};

// The value of `binds_host_paths` for a spec that is about to be stored. It is false without such a
// bind, so that the label alone replaces no task.
bool wants_host_paths(const ServiceSpec& spec);

// The value of `reads_api_only` for a spec that is about to be stored.
bool wants_read_api(const ServiceSpec& spec);

// The task's mounts as the node makes them.
std::vector<Mount> node_mounts(const TaskSpec& task, const NodePaths& paths);

// The bind of /run or /var/run in which the API's socket is to be mounted as docker.sock, or null.
// `mounts` are from node_mounts(), and the result points into them.
const Mount* bind_around_socket(const std::vector<Mount>& mounts, const NodePaths& paths);

// The mounts that replace the result of bind_around_socket() if the node has no docker.sock: a
// tmpfs, and in it a bind of each of the folder's entries `names`. The socket's mount point can
// then be made without writing to the node.
std::vector<Mount> split_bind(const Mount& folder, const std::vector<std::string>& names);

// One sentence about a bind that doesn't get what it would from Docker; empty if there is none.
std::string docker_paths_warning(const TaskSpec& task);

}  // namespace skep::model
