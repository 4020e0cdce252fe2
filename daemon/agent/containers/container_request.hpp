// What an owner asks of a container, and its translation into a runtime request and into the record
// that the API shows.
//
// Pure. Nothing here knows about tasks.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/model/docker_paths.hpp"
#include "daemon/agent/containers/containers.hpp"
#include "daemon/agent/identity_text.hpp"
#include "daemon/agent/images/image_config.hpp"
#include "daemon/agent/options.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

// A task's is the same for its whole life.
struct ContainerConfig {
  std::string id;  // 64 hex
  std::string name;
  SandboxId sandbox;
  model::TaskSpec spec;      // final: the steps take every value as it is
  bool keeps_files = false;  // it can be prepared and started again after it has ended
  std::vector<std::string> own_volumes{};  // named ones that are removed with it, unless in use
  std::string network_of{};  // the id of the container whose namespace it uses; it has none then
  // If set, its anonymous volumes get names that begin so, and outlive it.
  std::string anonymous_volume_prefix{};
  std::vector<std::string> expected_volumes{};  // as in model::Task
  bool awaits_expected_volumes = false;         // as in model::Task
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

// `mounts`, which are those of the spec in some form, and the volumes of the image. Anonymous volumes
// that outlive the container have their names.
std::vector<model::Mount> all_mounts(const ContainerConfig& config,
                                     std::vector<model::Mount> mounts, const ImageConfig& image);

// Converts a spec mount and normalizes its target. The caller fills in a volume's source.
drivers::ContainerMount runtime_mount(const model::Mount& mount);

// Adds the spec's mounts to the default ones. A nested mount goes after its parent, which would
// otherwise hide it. For equal targets the spec's mount goes last and wins.
void put_mounts(std::vector<drivers::ContainerMount> mounts, drivers::ContainerRequest* request);

// What the container gets for Docker's socket and folders.
model::NodePaths node_paths(const ContainerConfig& config, const AgentOptions& options);

// The initial row for the container table, before any state from the runtime.
Container container_record(const ContainerConfig& config, const ImageConfig& image);

// Updates the row with what the runtime made of the image and the spec: the command, for example.
void apply_process(const drivers::ContainerState& state, Container* container);
// The same, and with the state reported by the runtime.
void apply_state(const drivers::ContainerState& state, Container* container);

// The grace period for stopping a container.
int64_t stop_grace_ms(const model::ContainerSpec& spec);

}  // namespace skep::agent
