// The steps that make a container, in the order in which they prepare. Each is in a file of its
// name.
//
// The runtime's step is the last, because it uses what the others have made.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>

#include "daemon/agent/lifecycle/step.hpp"

namespace skep::agent {

// Creates a step. The context must outlive the step.
using MakeStep = std::unique_ptr<ContainerStep>(StepContext& container);
MakeStep files_step, network_step, image_step, mounts_step, secrets_step, health_step, runtime_step;

inline constexpr MakeStep* kContainerSteps[] = {
    files_step,    // /etc/hosts, /etc/hostname, /etc/resolv.conf; the log folder
    network_step,  // its namespace and interfaces
    image_step,    // pulls if need be
    mounts_step,   // binds, volumes and tmpfs
    secrets_step,  // its secrets and configs, in memory
    health_step,   // decides whether it has a check
    runtime_step,  // creates the container
};

// Sets StepContext::image and stores the image's configuration, unless StepContext::image is set
// already. Errors: those of TaskImages and while_wanted(); invalid if no container can have that
// image.
asio::awaitable<Status> ensure_image(StepContext& container);

// Probes the running container, and keeps its stored health, its row and its owner up to date. Ends
// only by cancellation. Requires: the stored container has a health state, and its row is current.
asio::awaitable<void> monitor_health(StepContext& container);

// The path of the network namespace that the container runs in. Errors: conflict if that is another
// container's, which doesn't run.
Result<std::string> namespace_of(const StepContext& container);

// The FIFO for the output of a container's health probes. It exists once the container was probed.
std::string probe_fifo_path(const AgentOptions& options, const std::string& container);

// The folder that has a tmpfs for each container's secrets, named by its id.
std::string secrets_folder(const AgentOptions& options);
// Removes the files, the tmpfs and the folder, as far as they exist. Blocks. Errors: internal.
Status remove_secret_files(const std::string& folder);

}  // namespace skep::agent
