// NodeContext holds the components that all of a node's containers share: the database, the runtime
// driver, and the networks, volumes and images. They are constructed together.
//
// Lifetimes: every coroutine runs in the group `background`, which Agent::stop() awaits before any
// component is destroyed. A callback that may fire after that must be wrapped in
// background.guard().
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/agent_db.hpp"
#include "daemon/agent/containers/container_table.hpp"
#include "daemon/agent/containers/stdio_streams.hpp"
#include "daemon/agent/images/node_images.hpp"
#include "daemon/agent/images/task_images.hpp"
#include "daemon/agent/networks/node_networks.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/agent/volumes/node_volumes.hpp"
#include "daemon/agent/volumes/path_probes.hpp"
#include "daemon/base/async/blocking_work.hpp"
#include "daemon/base/async/coroutine_group.hpp"
#include "daemon/base/async/signal.hpp"
#include "daemon/base/clock.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

class ContainerController;

// The containers that have a controller, by id. Any other container is removed as an orphan.
using OwnedContainers = std::map<std::string, ContainerController*>;

// The runtime's last reported status.
struct RuntimeStatus {
  std::string error;        // "runtime containerd is not reachable: ..."; empty if healthy
  std::string version;      // "containerd 1.6.20"
  std::string oci_runtime;  // "runc"
  std::vector<std::string> cdi_devices;  // "nvidia.com/gpu=0"
};

struct NodeContext {
  // The drivers must outlive this object. Requires: the folders in `settings` exist.
  NodeContext(asio::any_io_executor on, AgentOptions settings, std::unique_ptr<AgentDb> database,
              drivers::RuntimeDriver& runtime_driver, NetworkDrivers network_drivers,
              std::vector<NamedVolumeDriver> volume_drivers)
      : loop(std::move(on)),
        options(std::move(settings)),
        db(std::move(database)),
        runtime(runtime_driver),
        networks(loop, options, *db, std::move(network_drivers), background),
        volumes(loop, std::move(volume_drivers), *db, disk, events, options, background) {}

  const asio::any_io_executor loop;
  const AgentOptions options;
  const std::unique_ptr<AgentDb> db;
  drivers::RuntimeDriver& runtime;
  RuntimeStatus runtime_status;
  async::Signal runtime_recovered{loop};
  async::CoroutineGroup background{loop};
  async::BlockingWork disk;  // for the node's own folders; user paths are checked by `paths`
  PathProbes paths{loop};
  NodeEvents events{options.clock};
  ContainerTable table{loop, events};
  StdioStreams stdio{runtime, table, options};
  NodeNetworks networks;
  Sandboxes& sandboxes = networks.sandboxes;
  NodeVolumes volumes;
  async::NameLocks filling{loop};  // by volume, while it gets the files of a stack's folder
  NodeImages images{runtime, events, background, disk, options};
  TaskImages task_images{loop, images, options};
  OwnedContainers owned;
  std::set<std::string> file_copies;  // the ids under which `docker cp` has borrowed volumes now
  base::MonoTime next_expansion;      // no task's templated files are expanded before this time
};

// The API's interfaces to the node's containers, from lifecycle/. `node` must outlive the results.
std::unique_ptr<Containers> make_containers(NodeContext& node);
std::unique_ptr<ContainerAccess> make_container_access(NodeContext& node);

// Stops the containers that have a volume whose FUSE server has died (lifecycle/dead_mounts.cpp).
// Runs on the loop until it is cancelled. Both arguments outlive the node's background work.
asio::awaitable<void> watch_for_dead_mounts(NodeContext& node, Containers& containers);

// The result refers to `node`.
inline HasStopped has_stopped_on(const NodeContext& node) {
  return [&node](const std::string& holder) {
    const std::shared_ptr<const Container> container = node.table.get(holder);
    return container && !container->has_process();
  };
}

}  // namespace skep::agent
