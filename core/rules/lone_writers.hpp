// Says whether a replica has the place that it mounts to itself. On a network share, no second task may then write there:
// not in an update, and not after a node's loss. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>

#include "core/rules/local_volumes.hpp"
#include "core/rules/modes.hpp"

namespace skep::model {

// A place is the mount's source, with its subpath and its driver's options. Each may be a template with the slot.
inline bool has_place_alone(const ServiceSpec& spec, const Mount& mount) {
  const auto has_slot = [](const std::string& text) {
    return text.find(".Slot", text.find("{{")) != text.npos;
  };
  if (is_global(spec.mode)) return false;
  if (concurrent_tasks(spec) <= 1 || has_slot(mount.source)) return true;
  return mount.volume &&
         (has_slot(mount.volume->subpath) ||
          (mount.volume->driver &&
           std::ranges::any_of(mount.volume->driver->options,
                               [&](const auto& option) { return has_slot(option.second); })));
}

}  // namespace skep::model
