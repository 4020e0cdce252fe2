// How full this node's disks are: "data" holds skepd's data directory, and "images" the runtime's
// images. They are often the same disk.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>

#include "core/images/removal.hpp"
#include "daemon/api/handler/context.hpp"

namespace skep::api {

using Disks = std::map<std::string, images::DiskSpace>;

// Leaves out a disk that can't be measured, as when the runtime doesn't answer within a second.
asio::awaitable<Disks> measure_disks(Context& context);

}  // namespace skep::api
