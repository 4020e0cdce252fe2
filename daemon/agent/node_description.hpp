// The description that this node reports to the managers: name, platform, resources, routes.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/model/objects.hpp"

namespace skep::agent {

// Uses uname and sysconf; `plugins` is left empty. Never fails: unknown values are zero.
model::NodeDescription describe_node(const std::string& hostname);

}  // namespace skep::agent
