// What the roles `read` and `deploy` may not see or ask for within a request that their role
// allows.
//
// A route's permission isn't enough: a service with a bind of "/" is root on every node, and an
// environment holds passwords. So handlers pass what they show through hide_from(), and what they
// store through a check. Pure; any thread.
//
// The rules: docs/access.md#roles
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/model/principal.hpp"

namespace skep::model {

// For `read`, removes the environment and the options of volumes, which often hold passwords.
void hide_from(Role role, ContainerSpec& container);

// The first setting that reaches beyond the container, as a noun: "a bind". Empty if there is none.
std::string_view host_access(const ContainerSpec& container);
// The same for a task, including its networks, its host-mode ports and its log driver.
std::string_view host_access(const TaskSpec& task);
// The same for all of a service, including its labels.
std::string_view host_access(const ServiceSpec& service);
// The same for the options of a volume's driver.
std::string_view host_access(const std::map<std::string, std::string>& volume_options);
// The same for publishing any port from `first` to the number `last`.
std::string_view host_access(Port first, uint16_t last);

// Whether the principal may change a service that has this spec now. A harmless new spec isn't
// enough, because the old tasks go on running under its labels and ports. Errors: denied.
Status may_change(const Principal& principal, const ServiceSpec& present);

// Returns `denied`, naming `what`, unless `what` is empty or the principal is an administrator.
Status admin_only(const Principal& principal, std::string_view what);

// Checks the length and the characters of a user's name. Errors: invalid.
Status validate_user_name(std::string_view name);

}  // namespace skep::model
