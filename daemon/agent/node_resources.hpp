// The interfaces through which the Engine API reaches this node's containers, images, volumes and
// networks. The references are valid from Agent::start() until the agent is destroyed.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/containers/container_access.hpp"
#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/images/images.hpp"
#include "daemon/agent/networks/networks.hpp"
#include "daemon/agent/node_events.hpp"
#include "daemon/agent/standalone/standalone_containers.hpp"
#include "daemon/agent/volumes/volume_copies.hpp"
#include "daemon/agent/volumes/volumes.hpp"

namespace skep::agent {

struct NodeResources {
  Containers& containers;
  Images& images;
  Volumes& volumes;
  Networks& networks;
  NodeEvents& events;
  StandaloneContainers& standalone;
  ContainerAccess& access;
  VolumeCopies& copies;
};

}  // namespace skep::agent
