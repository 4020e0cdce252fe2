// Field-level access control: which parts of a spec the API roles `read` and `deploy` may not see
// or set.
//
// Permissions per API route aren't enough: a service with a bind of "/" is root on every node, and
// environment variables hold passwords. So handlers filter what they show with hide_from(), and
// check what they store with host_access(). Pure; any thread.
//
// The rules: docs/reference/access.md#roles
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/model/principal.hpp"

namespace skep::model {

// If `role` is the read-only role, removes the container's environment variables and its volumes'
// options, because both often hold passwords. Also redacts the variables' values in its commands.
void hide_from(Role role, ContainerSpec& container);

// Names the first setting that gives access to the host, such as "a bind". Empty if there is none.
std::string_view host_access(const ContainerSpec& container);
// Names the first setting that gives the task access to the host; empty if there is none. Checks
// the container, the networks, the host-mode ports and the log driver.
std::string_view host_access(const TaskSpec& task);
// Names the service's first setting or label that gives access to the host; empty if there is none.
std::string_view host_access(const ServiceSpec& service);
// Names the setting if these volume driver options could give access to the host; else empty.
std::string_view host_access(const std::map<std::string, std::string>& volume_options);
// If the port range from `first` to `last` includes a port of one of the node's own servers, such
// as ssh, returns a description of that port. Otherwise returns "".
std::string_view host_access(Port first, uint16_t last);

// Returns `denied` if the service's current spec, `present`, has host access and the principal
// isn't an administrator. That holds even for an update that removes the host access: the old
// tasks, which still have it, keep running and get the update's labels and ports. The same goes for
// a system service (system_objects.hpp).
Status may_change(const Principal& principal, const ServiceSpec& present);

// Checks that the principal may give a service the setting `what`, which host_access() has named: as
// an administrator, or by a grant. An empty `what` always succeeds. Errors: denied.
Status may_use_host(const Principal& principal, std::string_view what);

// Restricts a setting or action to administrators: for anyone else, returns the error `denied` with
// the message "WHAT needs the role admin...". An empty `what` means that nothing is restricted, and
// always succeeds.
Status admin_only(const Principal& principal, std::string_view what);

// Checks the length and the characters of a user's name. Errors: invalid.
Status validate_user_name(std::string_view name);

}  // namespace skep::model
