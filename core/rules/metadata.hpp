// Which containers reach a cloud's metadata service, which may hand out the machine's credentials.
//
// A container asks for it by giving the service's usual address a name in its hosts file:
// `extra_hosts: ["metadata:169.254.169.254"]`. Every client can say that, and it counts as access to
// the host. The driver of the node's bridge knows which addresses to close. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>

#include "core/model/objects.hpp"

namespace skep::model {

inline bool asks_for_metadata(const ContainerSpec& container) {
  return std::ranges::any_of(container.hosts, [](const std::string& line) {
    return line.starts_with("169.254.169.254 ");
  });
}

inline bool is_kept_from_metadata(const TaskSpec& task) {
  return task.confined && !asks_for_metadata(task.container);
}

}  // namespace skep::model
