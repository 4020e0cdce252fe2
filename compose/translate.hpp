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

// A folder or file of the project that must reach the nodes as a stored image. Its mounts have the
// label kStackFilesLabel with the value `shown`, which the client replaces with that image's name.
struct Upload {
  std::string path;     // absolute; if nothing is there, it stands for an empty file
  std::string shown;    // relative to the project: "./dags"
  std::string volume;   // the volume that it fills once; empty if each task gets a read-only copy
  std::string subpath;  // a file's name in the image; empty for a folder
};

struct Translation {
  std::string deploy;              // the request's body, as JSON: docs/reference/api.md#stacks
  std::vector<std::string> notes;  // the project's warnings, and then each choice that was made
  std::vector<Build> builds;
  std::vector<Upload> uploads{};
};

// Builds the deploy request for `project`. Errors: invalid, with file, line and what to change.
Result<Translation> translate(Project project, const Disk& disk);

}  // namespace skep::compose
