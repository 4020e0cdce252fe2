// The agent's configuration, set once by skepd's main.
//
// All paths are absolute, and missing folders are created. The clock is injected because the daemon
// has a single clock, which tests replace.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/base/time.hpp"
#include "core/data/elsewhere.hpp"
#include "core/images/removal.hpp"
#include "core/model/bridge_pools.hpp"
#include "core/model/cluster_volume.hpp"
#include "core/model/objects.hpp"
#include "daemon/agent/images/images.hpp"

namespace skep::agent {

struct Container;

// Asks the leader which of these images (named by images::key_of) are used by any service's spec.
using WantedImages =
    std::function<asio::awaitable<Result<std::set<std::string>>>(std::vector<std::string>)>;

struct AgentOptions {
  std::string data_dir;       // agent.db, logs/CONTAINER/, containers/CONTAINER/
  std::string run_dir;        // netns/TASK, exec/ID/, secrets/CONTAINER/
  std::string node_name;      // the node's name on this machine; in the cgroup path
  std::string hostname;       // the node's name in the cluster
  std::string cgroup_parent;  // default: "/skep/NODENAME"
  model::Platform platform;   // as in the node's description
  // If a task bind-mounts Docker's socket or Docker's volume directory, these paths are mounted
  // instead.
  std::string api_socket;
  std::string read_api_socket;  // the API socket for containers with the label skep.api=read
  std::string local_volumes;
  std::vector<std::string> shared_volume_drivers;  // their scope counts as "global"
  std::string archive_program;                     // the path of skep-archive; empty: no restores
  model::Labels shipped_images;     // the archive of each ShippedImage, by the image's full name
  std::vector<std::string> grants;  // those of model::kHostGrants that tasks may use
  // The ranges for the subnets of user-defined bridges.
  std::vector<model::Cidr> bridge_pools = model::default_bridge_pools();
  std::function<model::WallTime()> clock;
  // Called on the loop when Agent::description() changes.
  std::function<void()> description_changed = [] {};
  // Takes the address to which other nodes send this node's overlay traffic (its data path
  // address), and returns the address of the local interface that receives the traffic. The two
  // differ behind NAT. If this function is empty, they are taken to be the same.
  std::function<model::Ipv4(model::Ipv4)> local_address;
  PullFromManagers pull_from_managers;  // tried before each pull. May be empty
  images::DiskLimits disk_limits;
  WantedImages wanted_images;
  // Asks the leader about a volume that this node lacks.
  std::function<asio::awaitable<Result<data::Elsewhere>>(std::string)> find_volume;
  // Tells the leader which endpoints this node's standalone (`docker run`) containers have in
  // overlay networks, and returns those endpoints with their addresses. Called only if such a
  // container is, or was, on an overlay.
  using OverlayEndpoints = std::vector<model::OverlayEndpoint>;
  std::function<asio::awaitable<Result<OverlayEndpoints>>(OverlayEndpoints)> set_overlay_endpoints;
  // Reports to the leader the result of an operation on a cluster volume assigned to this node.
  std::function<asio::awaitable<Status>(model::VolumeReport)> report_volume;
  // Called in turn before a container's process starts: see DaemonFeature::before_start.
  std::vector<std::function<asio::awaitable<Status>(std::shared_ptr<const Container>)>>
      before_start;

  // Initial retry delay after a transient failure. Doubles up to the maximum.
  std::chrono::milliseconds retry_first{1000};
  std::chrono::milliseconds retry_max{8000};
  std::chrono::milliseconds sweep_period{60'000};
  std::chrono::milliseconds disk_period{5'000};  // between two measurements
  // The time between two checks of the networks for drift. It is short enough that drift is
  // repaired within 10 s even if the first attempt fails.
  std::chrono::milliseconds audit_period{4'000};
  // How often this node sends probe packets to test its network tunnels to other nodes.
  // `urgent_probe_period` applies instead while a fault is suspected or the node has no manager.
  std::chrono::milliseconds probe_period{5'000};
  std::chrono::milliseconds urgent_probe_period{1'000};
  // After this long, a task counts as running even if it doesn't listen on its published ports.
  std::chrono::milliseconds listen_wait_max{10'000};
  // During a service update or other rollout, a new task that listens on none of its published
  // ports counts as running only after this long. This is longer than listen_wait_max, because the
  // new task replaces one that is serving requests.
  std::chrono::milliseconds update_listen_wait_max{60'000};
  // How long a pull may stall before the task falls back to the local image with the same tag.
  std::chrono::milliseconds pull_silence_max{10'000};
  // How long a task that has ended keeps its network, while its sockets still have data to send.
  std::chrono::milliseconds linger_max{30'000};
  // Log limits for a container whose spec has no max-size and max-file.
  int64_t log_max_bytes = int64_t{16} << 20;
  int64_t log_max_files = 4;
  // How often to check whether a container's log lines reach its log server. This also limits how
  // often a flapping server changes the task's status, which costs a write on every manager.
  std::chrono::milliseconds log_problem_period{3000};

  // The time between two looks at a task's observed folders. Large ones get a longer pause.
  std::chrono::milliseconds folder_period{3000};

  // The folder for the FIFOs of all transfers of images and files.
  std::string fifo_folder() const { return run_dir + "/images"; }
};

}  // namespace skep::agent
