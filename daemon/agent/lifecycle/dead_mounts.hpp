// Stops the containers that have a volume whose FUSE server has died.
//
// Such a mount never works again, and a running container doesn't see a new one. So the container
// fails, and its restart policy gives it a fresh mount. A server that is only slow stops nothing.
// docs/decisions/0094-a-dead-mount-fails-its-container.md has the reasons.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/lifecycle/step.hpp"

namespace skep::agent {

// Runs on the loop until it is cancelled. Both arguments outlive the node's background work.
asio::awaitable<void> watch_for_dead_mounts(NodeContext& node, Containers& containers);

}  // namespace skep::agent
