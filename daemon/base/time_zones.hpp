// Reads time zones from this machine's database, the package tzdata.
//
// A zone's file has a few kilobytes, and is read only at its first use, so an update of tzdata takes
// effect when skepd restarts. UTC needs no file.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/schedule.hpp"

namespace skep::base {

// Looks up a zone such as "Europe/Berlin". `name` may be hostile. Errors: invalid. [any-thread]
Result<model::TimeZone> find_time_zone(const std::string& name);

}  // namespace skep::base
