// Generates ids of 64 hex digits, as container tools expect.
//
// A task's container id is the SHA-256 of the task id, so the container is found even if the agent
// crashed before recording it. Other ids are random, except that half of an exec's id is the id of
// its node. That lets any manager tell where an exec runs without keeping a list.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"

namespace skep::agent {

std::string container_id_of(model::TaskId task);

// Identifies a container's network namespace with its endpoints and ports (see sandbox.hpp). It
// equals the task's id, or the first half of a standalone container's id.
using SandboxId = model::Id<struct SandboxTag>;

// 64 hex digits from the operating system's random source. Errors: internal if that is unavailable.
Result<std::string> random_hex_id();

// The first 32 hex digits as an id; zero if there are fewer.
model::IdBits bits_of_hex(std::string_view digits);

// Returns a new exec id: 32 random hex digits, then the id of `node` (zero outside a cluster).
// Fails if the random number generator does.
Result<std::string> new_exec_id(model::NodeId node);
// Extracts the node id from an exec id that new_exec_id() made. If `id` is any other string, the
// result is unset, or is the id of no known node.
model::NodeId node_of_exec(std::string_view id);

}  // namespace skep::agent
