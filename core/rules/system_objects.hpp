// The rules for system objects: the services, networks, configs, secrets and images that skep makes
// for itself, such as a feature's service and its keys.
//
// An object is a system object if its name begins with "skep-system". Names can't change, and a
// task's container is named after its service, so there is no label to forge or to remove.
// The API refuses such a name for a new object, and lets only administrators change an existing
// one. skep's own requests don't pass the API. Pure; any thread.
//
// The rules: docs/reference/access.md#system-objects
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string_view>

#include "core/base/result.hpp"
#include "core/model/principal.hpp"

namespace skep::model {

inline constexpr std::string_view kSystemPrefix = "skep-system";

// Whether `name` begins with kSystemPrefix. Letter case is ignored, as it is in lookups by name.
bool is_system_name(std::string_view name);

// Checks a name that a user gives to a new object, or mounts or joins in a service or a container.
// Errors: denied for a system name, whatever the user's role.
Status refuse_system_name(std::string_view name);

// Checks that the user may change, enter or remove the object `name`, or read its log. Errors: denied if it is a
// system object, and the user isn't an administrator.
Status may_manage(const Principal& principal, std::string_view name);

}  // namespace skep::model
