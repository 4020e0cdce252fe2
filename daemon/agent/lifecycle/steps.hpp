// Lists the steps that set up a container (files, network, image, mounts and so on) in the order in
// which they run. Each has its own file, such as image_step.cpp.
//
// runtime_step creates the container from what the steps before it have prepared.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>

#include "daemon/agent/lifecycle/step.hpp"

namespace skep::agent {

// Creates a step. The context must outlive the step.
using MakeStep = std::unique_ptr<ContainerStep>(StepContext& container);
MakeStep files_step, network_step, image_step, mounts_step, secrets_step, health_step, runtime_step;
MakeStep fill_step, owner_step;  // both in folder_steps.cpp
MakeStep stamp_step;             // in anonymous_volumes.cpp

inline constexpr MakeStep* kContainerSteps[] = {
    files_step,    // /etc/hosts, /etc/hostname, /etc/resolv.conf; the log folder
    network_step,  // its namespace and interfaces
    image_step,    // pulls if need be
    mounts_step,   // binds, volumes and tmpfs
    fill_step,     // copies a project's folders into their volumes
    secrets_step,  // its secrets and configs, in memory
    health_step,   // decides whether it has a check
    runtime_step,  // creates the container
    stamp_step,    // notes what the image has put into new anonymous volumes
    owner_step,    // gives the files of those folders to its user
};

// Finds or pulls the image, sets StepContext::image and stores the image's configuration. Does
// nothing if the image is set already. Errors: those of TaskImages and while_wanted(); invalid if
// the image's configuration is unusable.
asio::awaitable<Status> ensure_image(StepContext& container);

// What a project's folder has, compared with its upload (lib/archive/uploads.hpp).
struct FolderLook {
  bool is_written = false;
  std::string stamp;
};
// Looks at the volume `name`. With the `stamp` of a look that found it unwritten, no content is read
// unless a file has changed since. Errors: not_found; invalid if it has a driver; the storage's.
asio::awaitable<Result<FolderLook>> look_at_folder(NodeContext& node, std::string name,
                                                   std::string stamp);
// As VolumeCopies::conflicts().
asio::awaitable<Result<std::string>> find_conflicts(NodeContext& node, std::string name,
                                                    std::string order, std::string list);

// Runs the container's health checks until cancelled, and stores and announces the results.
// Requires: `container.stored.health` is set, and the container's ContainerTable entry is current.
asio::awaitable<void> monitor_health(StepContext& container);

// The path of the network namespace that the container runs in. Errors: conflict if it shares the
// namespace of another container that isn't running.
Result<std::string> namespace_of(const StepContext& container);

// The FIFO for the output of a container's health probes. It exists once the container was probed.
std::string probe_fifo_path(const AgentOptions& options, const std::string& container);

// The folder that has a tmpfs for each container's secrets, named by its id.
std::string secrets_folder(const AgentOptions& options);
// Removes `folder` with its secret files and its tmpfs, if they exist. Blocks. Errors: internal.
Status remove_secret_files(const std::string& folder);

}  // namespace skep::agent
