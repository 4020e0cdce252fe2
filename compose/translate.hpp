// Translates a Compose project, even one written for a single machine, into a stack deploy request.
//
// No key is dropped silently: each translated key is marked, and the user gets a note about the
// rest. A file written for Swarm yields the same task specs as with `docker stack deploy`, so
// switching between that and skep restarts nothing. Pure; any thread.
//
// The rules: docs/reference/compose.md#what-the-keys-mean
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/load.hpp"

namespace skep::compose {

// An image to build before the deploy, from a service's `build` key.
struct Build {
  std::string image;
  bool always = false;                   // build even if the image exists: `pull_policy: build`
  std::vector<std::string> arguments;    // of `docker build`
  std::string input;                     // for its standard input: an inline Dockerfile
  std::vector<std::string> platforms{};  // those that the file allows, as "linux/arm64"; empty: all
  std::vector<std::string> bases{};      // the images of other services that the build uses
};

struct Translation {
  std::string deploy;              // the request's body, as JSON: docs/reference/api.md#stacks
  std::vector<std::string> notes;  // the project's warnings, and then each choice that was made
  std::vector<Build> builds;
};

// Builds the deploy request for `project`. Errors: invalid, with file, line and what to change.
Result<Translation> translate(Project project, const Disk& disk);

}  // namespace skep::compose
