// The part of an image's configuration that the agent acts on, or shows in `inspect`.
//
// The runtime applies the rest itself: user, environment, entrypoint, command, working directory
// and stop signal. docs/reference/images.md lists every field. The image's author wrote this text, so a
// field of the wrong type counts as absent. Pure.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::agent {

struct ImageConfig {
  std::vector<std::string> volumes;        // clean absolute paths, sorted and unique
  std::vector<std::string> exposed_ports;  // "80/tcp"
  model::Labels labels;
  std::string stop_signal;                         // empty: none
  std::optional<model::HealthCheck> health_check;  // as written; it need not be valid
  std::vector<std::string> shell;                  // of its SHELL line; empty: none
  std::vector<std::string> env{};
  std::vector<std::string> entrypoint{};
  std::vector<std::string> command{};  // of its CMD line
  std::string user{};
  bool too_large = false;  // the configuration exceeds the limit, and the other fields are empty
};

// The size limit for an image's configuration. It is needed because the configuration is parsed on
// the event loop for each container, and each container keeps copies of it.
inline constexpr size_t kImageConfigBytesMax = 256 * 1024;

// Parses Image::config_json. Malformed input gives an empty configuration.
ImageConfig parse_image_config(const std::string& json);

// Fails with `invalid` if the image's configuration is too large, if its volumes can't be mounted,
// or if it names an unknown stop signal that `spec` doesn't override.
Status validate_image_config(const ImageConfig& image, const model::ContainerSpec& spec);

// Returns `mounts` plus an anonymous volume for each VOLUME path of the image that has no mount.
std::vector<model::Mount> with_image_volumes(std::vector<model::Mount> mounts,
                                             const ImageConfig& image);

}  // namespace skep::agent
