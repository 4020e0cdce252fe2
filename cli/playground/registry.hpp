// The playground's image registry: Debian's docker-registry, listening on the nodes' bridge.
//
// Images are pushed through the registry's HTTP API from a thread that has entered the bridge's
// network namespace (namespaces are per thread, so the rest of the process is unaffected). Nodes
// pull them as from any other registry, so the real pull code is exercised.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "cli/playground/layout.hpp"
#include "cli/playground/process.hpp"
#include "core/base/result.hpp"

namespace skep::cli::playground {

// Starts the playground's registry, and pushes the images that it lacks. Returns the names of all
// images, to show to the user. Blocks; each request has a deadline. Requires: ensure_bridge().
Result<std::string> fill_registry(const Layout& layout);

Status stop_registry(const Layout& layout);

}  // namespace skep::cli::playground
