// The state that a driver needs after each start: which objects exist, and what it may clean up.
//
// The objects' owner registers a RestoreSource (Plugin::restore_from). It is called immediately and
// after every restart of the driver's process, so it must return the current state. Objects are
// restored in list order, and then restore_done is called with `ids`. No other call reaches the
// driver before that.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.hpp"

namespace skep::drivers {

struct RestorePlan {
  struct Object {
    std::string id;
    std::string handle;       // JSON text from the driver
    std::string more = "{}";  // a JSON object with extra request fields ("holders")
  };
  std::vector<Object> objects;
  // All known objects, including those with no handle yet. If absent, the full set isn't known yet
  // and the driver must not clean up anything. The owner then ends the phase later (restore_done).
  std::optional<std::vector<std::string>> ids;
  // Called on the loop with each object's outcome; may be empty. ErrorKind::not_found means that
  // the object no longer exists.
  std::function<void(const std::string& id, const Status& outcome)> told;
};

// Called on the loop; must not block.
using RestoreSource = std::function<RestorePlan()>;

}  // namespace skep::drivers
