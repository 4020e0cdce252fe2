// Field-level access control: which parts of a spec the API roles `read` and `deploy` may not see
// or set.
//
// Permissions per API route aren't enough: a service with a bind of "/" is root on every node, and
// environment variables hold passwords. So handlers filter what they show with hide_from(), and
// check what they store with host_access(). Pure; any thread.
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

// Names the first setting that gives access to the host, such as "a bind". Empty if there is none.
std::string_view host_access(const ContainerSpec& container);
// Finds host access in a task, including its networks, its host-mode ports and its log driver.
std::string_view host_access(const TaskSpec& task);
// Finds host access in a whole service, including its labels.
std::string_view host_access(const ServiceSpec& service);
// Finds host access in a volume driver's options.
std::string_view host_access(const std::map<std::string, std::string>& volume_options);
// Finds a port of the node's own servers, such as ssh, among the ports from `first` to `last`.
std::string_view host_access(Port first, uint16_t last);

// Whether the principal may change a service whose current spec is `present`. A harmless new spec
// isn't enough, because the old tasks go on running with the new labels and ports. Errors: denied.
Status may_change(const Principal& principal, const ServiceSpec& present);

// Returns `denied`, naming `what`, unless `what` is empty or the principal is an administrator.
Status admin_only(const Principal& principal, std::string_view what);

// Checks the length and the characters of a user's name. Errors: invalid.
Status validate_user_name(std::string_view name);

}  // namespace skep::model
