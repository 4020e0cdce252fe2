// Turns a container's log driver into the runtime's request: its tag is expanded, and its labels and
// environment are chosen. From then on the runtime's logger needs nothing from skepd.
//
// The logger talks back through one file in the log folder, which holds what is wrong.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/model/log_drivers.hpp"
#include "daemon/drivers/runtime_driver.hpp"

namespace skep::agent {

// The check of a valid driver that core/ can't make: whether its regular expressions compile.
// Errors: invalid, starting with `field`.
Status check_log_patterns(const std::string& field, const model::LogDriver& driver);

// Adds the driver's settings to a request that has the node's defaults. In `facts`, a later entry
// of the environment overrides an earlier one. Errors: invalid, if the driver or its tag is.
Status put_log_driver(const model::LogDriver& driver, const model::LogTagFacts& facts,
                      drivers::ContainerRequest* request);

// Why lines don't reach the log server, or "" if they do. Reads one small file.
std::string read_log_problem(const std::string& log_folder);

}  // namespace skep::agent
