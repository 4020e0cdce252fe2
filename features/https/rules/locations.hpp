// Works out which rules hold where, for all sites.
//
// A *location* is a name with a path at which a route or a rule's scope begins. It takes the requests
// below that path, except those of longer locations. Its rules are those of the service that answers
// there. Some rules, such as a password, also come from the services that have a shorter path of the same
// name. Otherwise `example.com/api` would be a side door of a protected `example.com`.
//
// Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "features/https/rules/routes.hpp"
#include "features/https/rules/site_rules.hpp"
#include "features/https/rules/users.hpp"

namespace skep::https {

struct Location {
  Route route;       // that answers here
  std::string path;  // the route's, or a longer one
  SiteRules rules{};
  store::Row<model::Service> login{};  // the one that `rules` name, if the site may use it
  // Why the rules about access can't be applied, as a sentence. All requests are then refused.
  std::string problem{};
};

// The locations of all sites, sorted by host and path.
std::vector<Location> locations(const store::View& view);

// The users in the secret `id`. Errors: invalid, with a sentence that names the secret.
Result<std::vector<User>> users_in(const store::View& view, model::SecretId id);

// Checks what validate_site() can't: the files of users, and the limits of all sites together. See
// check_routes() for `changing`. Errors: invalid, too_large.
Status check_rules(const store::View& view, const model::ServiceSpec& spec,
                   const std::set<std::string>& changing);

}  // namespace skep::https
