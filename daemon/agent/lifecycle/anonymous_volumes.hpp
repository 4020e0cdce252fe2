// Tells whether a program has written to an anonymous volume that its node observes
// (core/rules/local_volumes.hpp).
//
// A volume's *stamp* sums up the names, sizes, times and inodes of its files. Folders, empty files and owners
// don't count, because entrypoints run mkdir, touch and chown. The volume is unwritten while it has the stamp
// of its image's files, which is in an extended attribute that containers can't see. Once it is written, that
// attribute says so for good. Whatever can't be read counts as written. Runs on the loop.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "daemon/agent/lifecycle/step.hpp"

namespace skep::agent {

enum class Contents : uint8_t { nothing, image_files, written };

// The names of the anonymous volumes that pass to the next task of the container's slot, or may.
std::vector<std::string> slot_volumes_of(const ContainerConfig& config,
                                         const StoredContainer& stored);

asio::awaitable<Contents> look_at_volume(NodeContext& node, std::string name);

// Removes the container's observed volumes that are unwritten, and that no other container runs with or is
// about to.
asio::awaitable<Status> discard_unwritten_volumes(StepContext& container);

}  // namespace skep::agent
