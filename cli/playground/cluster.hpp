// Forms a cluster from the playground's nodes through the Engine API, as a user would.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/playground/layout.hpp"
#include "core/model/result.hpp"

namespace skep::cli::playground {

// The first node becomes the manager and the others join as workers; existing members are left
// alone. Returns when every node is ready, or at the deadline with an error that says what is
// missing.
Status form_cluster(const Layout& layout);

// "manager", "worker", "inactive", ..., or "-" when the node's daemon doesn't answer.
std::string cluster_state(const Node& node);

}  // namespace skep::cli::playground
