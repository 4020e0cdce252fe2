// Each warning says what will happen and which setting changes it.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/service_warnings.hpp"

#include "core/model/docker_paths.hpp"

namespace skep::model {

std::vector<std::string> service_warnings(const ServiceSpec& spec, const ServiceSpec* before) {
  std::vector<std::string> warnings;
  if (before && predates_docker_paths(*before) && spec.task.maps_docker_paths) {
    warnings.emplace_back(
        "binds of Docker's socket and data folder now get skep's; to keep the machine's own, add "
        "the service label skep.api=host");
  }
  if (std::string text = docker_paths_warning(spec.task); !text.empty()) {
    warnings.push_back(std::move(text));
  }
  return warnings;
}

}  // namespace skep::model
