// Builds a stack's images on this computer, with Docker, Podman or Buildah, and stores them on the
// managers.
//
// Each platform is a build of its own, because Docker's classic image store holds only one platform
// for a tag. Nothing is stored until all builds have succeeded. A build has no timeout; Ctrl-C ends
// both skep and the builder.
//
// The rules: docs/reference/compose.md#builds
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "cli/client/daemon.hpp"
#include "compose/translate.hpp"

namespace skep::cli {

struct BuildRequest {
  const std::string& stack;
  const std::vector<compose::Build>& builds;  // all of the project
  const Json& services;                       // the specs of the deploy
  std::optional<std::string> builder;  // docker, podman, buildah, or a Docker daemon's address
  bool dry_run = false;                // only print what would be built
  std::set<std::string> images{};      // those of `builds` that are wanted
};

// Builds and stores the wanted images, for the platforms of the nodes that may run them. Errors:
// precondition if there is no builder or a build fails; invalid; those of the daemon.
Status build_images(const Daemon& daemon, const BuildRequest& request);

}  // namespace skep::cli
