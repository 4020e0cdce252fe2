// The networks that this node knows, as the Engine API needs them.
//
// Read-only, answered from memory, on the event loop. Cluster networks are created and removed
// through a manager, not here.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::agent {

class Networks {
 public:
  virtual ~Networks() = default;

  // The node-local networks ("bridge", "host") and their members.
  struct Local {
    std::string id;  // 64 hex
    std::string name;
    std::string driver;
    std::string subnet;
    std::string gateway;
    model::WallTime created_at;
  };
  virtual std::vector<Local> local_networks() const = 0;
  // The cluster's networks as last known to this node. Empty outside a cluster.
  virtual std::vector<model::Network> cluster_networks() const = 0;
  // Whether this node has the drivers that overlay networks need.
  virtual bool supports_overlays() const = 0;
};

}  // namespace skep::agent
