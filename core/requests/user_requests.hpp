// Requests that add, change and remove the users of the API's TLS listener, as changes to a draft.
//
// Users' certificates have their own root CA, separate from the nodes' root. It is created with the
// first user and deleted with the last (docs/internals/access.md#users). An error
// leaves the draft unchanged.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"
#include "core/store/draft.hpp"

namespace skep::requests {

inline constexpr size_t kUsersMax = 256;  // the users are part of the cluster's row

struct NewUser {
  model::User user;
  std::string root_pem;      // the root that signed the user's certificate
  std::string root_key_pem;  // only if that root is new; secret
};

// Adds a user to the cluster. Errors: invalid (a bad name), conflict (the name is taken, or the
// users' root CA has changed since the user's certificate was signed), exhausted (too many users).
Status add_user(store::Draft& draft, const NewUser& added);

// Adds stacks and grants to a user's scope, or takes them away.
struct ScopeChange {
  std::string user;
  model::UserScope scope{};
  bool revokes = false;
};

// Errors: not_found (the user, or what is revoked), invalid, too_large.
Status change_scope(store::Draft& draft, const ScopeChange& change);

// Removes the user `name` from the cluster. Errors: not_found.
Status remove_user(store::Draft& draft, const std::string& name);

}  // namespace skep::requests
