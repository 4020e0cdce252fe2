// Defines ContainerConfig, the settings of a container to be created, and converts it into a
// request to the runtime driver and into the Container record that the API shows.
//
// All functions are pure, and treat tasks and standalone containers alike.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/health/health.hpp"
#include "core/rules/docker_paths.hpp"
#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/images/image_config.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

// All that is needed to create a container. For a task it never changes.
struct ContainerConfig {
  std::string id;  // 64 hex
  std::string name;
  SandboxId sandbox;
  model::TaskSpec spec;      // final: every value is used as it is
  bool keeps_files = false;  // the container can be started again after it has ended
  // Named volumes that are removed with the container, unless they are in use.
  std::vector<std::string> own_volumes{};
  // The id of a container whose network namespace this container shares, or empty.
  std::string network_of{};
  // If set, anonymous volumes get names with this prefix, and outlive the container.
  std::string anonymous_volume_prefix{};
  bool observes_volumes = false;                // those outlive it only once they are written
  std::string stack{};                          // of a task's service
  model::NodeId task_node{};                    // empty for a standalone container
  std::vector<std::string> expected_volumes{};  // local volumes that this node should have
  bool awaits_expected_volumes = false;         // wait while one of them is missing
  std::vector<model::DataUse> data{};           // see Task::data
  std::string volume_driver{};                  // see Task::volume_driver
  std::vector<std::string> expected_shares{};   // see Task::expected_shares
  // The task restarts its replica where that has run before, so it changes no uploaded files.
  bool keeps_folders = false;
  health::StartTime start_time = health::StartTime::limited;
};

// A secret or a config, as the container sees it.
struct SecretFile {
  std::string target;  // absolute, in the container
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t mode = 0;
  std::shared_ptr<const std::string> data;  // never null
};

// The container's hostname: the spec's, or else the first 12 digits of the id.
std::string container_hostname(const ContainerConfig& config);

std::string container_files_folder(const AgentOptions& options, const std::string& id);
std::string container_log_folder(const AgentOptions& options, const std::string& id);

drivers::ContainerRequest container_request(const ContainerConfig& config,
                                            const AgentOptions& options,
                                            const std::string& netns_path);

// Returns the spec's `mounts` plus the volumes that the image declares. Anonymous volumes that
// outlive the container get their names here.
std::vector<model::Mount> all_mounts(const ContainerConfig& config,
                                     std::vector<model::Mount> mounts, const ImageConfig& image);

// Converts a spec mount and normalizes its target. The caller fills in a volume's source.
drivers::ContainerMount runtime_mount(const model::Mount& mount);

// Adds the spec's mounts to the default ones. A nested mount goes after its parent, which would
// otherwise hide it. For equal targets the spec's mount goes last and wins.
void put_mounts(std::vector<drivers::ContainerMount> mounts, drivers::ContainerRequest* request);

// The paths on this node to substitute when the container bind-mounts Docker's socket or folders.
model::NodePaths node_paths(const ContainerConfig& config, const AgentOptions& options);

// The initial row for the container table, before any state from the runtime.
Container container_record(const ContainerConfig& config, const ImageConfig& image);

// Copies the settings that the runtime derived from image and spec, such as argv, into `container`.
void apply_process(const drivers::ContainerState& state, Container* container);
// Copies what the runtime reports into `container`: its state, exit code and times, and also the
// process settings such as argv (see apply_process()).
void apply_state(const drivers::ContainerState& state, Container* container);

// How long a container has to exit after its stop signal, before it is killed.
int64_t stop_grace_ms(const model::ContainerSpec& spec);

}  // namespace skep::agent
