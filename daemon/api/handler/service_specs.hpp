// Turns the spec that a client sent into the one to store, for a single service and for a stack.
//
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/model/principal.hpp"
#include "core/store/view.hpp"

namespace skep::api {

// Rejects, by name, a type of login that nodes don't support yet. An unparseable login is kept,
// because some clients send arbitrary data.
Status login_is_usable(const std::string& registry_auth);

// The login that a service keeps when an update to `image` brings none. A login that names no
// registry was given for the registry of the `stored` image, so the result is empty for any other
// registry.
std::string inherited_login(const model::TaskSpec& stored, const std::string& image);

// Checks model::may_change() for the service's spec. Until an update has succeeded, it checks the
// previous spec too: the old tasks may still run, and a failure would bring that spec back. Errors:
// denied.
Status may_change_service(const model::Principal& principal, const store::View& store,
                          const model::Service& service);

// Restores the labels of `before` that protect data, if `spec` lacks them: `docker stack deploy`
// drops every label that isn't in its file. Errors: conflict, if a bind replaces a project folder's
// volume.
Status keep_data_settings(model::ServiceSpec& spec, const model::ServiceSpec& before,
                          std::vector<std::string>& warnings);

// What the user should read about their data when a rollback replaces `present` with `previous`.
std::vector<std::string> rollback_warnings(const model::ServiceSpec& present,
                                           model::ServiceSpec previous);

// The last step before a spec is stored: sets the members that Docker's JSON lacks. `before` is the
// service's present spec, or null. Appends what the user should read to `warnings`. Errors:
// invalid.
Status settle_spec(model::ServiceSpec& spec, const model::ServiceSpec* before,
                   const model::ClusterSpec& cluster, std::vector<std::string>& warnings);

}  // namespace skep::api
