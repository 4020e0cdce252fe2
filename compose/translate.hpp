// Translates a Compose project, which may be written for one machine, into a cluster's deploy
// request.
//
// No key is dropped silently: each step marks the tree nodes that it has translated, and the user
// gets a note about the rest. A file for Swarm yields the tasks that Docker's client would ask for,
// so changing clients restarts nothing. Pure; any thread.
//
// The rules: docs/compose.md#what-the-keys-mean
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/load.hpp"

namespace skep::compose {

// An image that a service builds.
struct Build {
  std::string image;
  bool always = false;                 // build even if the image exists: `pull_policy: build`
  std::vector<std::string> arguments;  // of `docker build`
  std::string input;                   // for its standard input: an inline Dockerfile
};

struct Translation {
  std::string deploy;              // the request's body, as JSON: docs/api.md#stacks
  std::vector<std::string> notes;  // the project's warnings, and then each choice that was made
  std::vector<Build> builds;
};

// Errors: invalid, with the position and what to change.
Result<Translation> translate(const Project& project, const Disk& disk);

}  // namespace skep::compose
