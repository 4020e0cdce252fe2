// Tells a driver after each start which of its objects (containers, networks, volumes, ...) exist,
// so that it can adopt them and clean up the rest.
//
// The part of skepd that manages the objects registers a RestoreSource callback
// (Plugin::restore_from), which returns the current list. It is called at once and after every
// restart of the driver's process. The driver gets a `restore` call for each object, in order, and
// then `restore_done` with all ids. No other call reaches the driver before that.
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
    // A new version of the driver must find an object with data, if the running one does.
    bool holds_data = false;
    bool outlives_reboot = false;  // so it must be found even if no running version can be asked
  };
  std::vector<Object> objects;
  // The ids of all objects that the driver must keep. That includes objects for which the driver
  // hasn't yet returned a handle (its private JSON about the object). Absent if the ids aren't all
  // known yet: the driver then cleans up nothing until Client::restore_done() is called.
  std::optional<std::vector<std::string>> ids;
  // Optional. Called on the loop with the result of restoring each object. ErrorKind::not_found
  // means that the object no longer exists.
  std::function<void(const std::string& id, const Status& outcome)> told;
};

// Returns the objects that a newly started driver must restore. Called on the loop; must not block.
using RestoreSource = std::function<RestorePlan()>;

}  // namespace skep::drivers
