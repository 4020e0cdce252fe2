// A user's *scope*: the stacks to which the user is limited, and what an administrator has granted.
//
// A scoped user sees only what those stacks own (core/store/scoped_view.hpp). A service that uses
// anything else *needs* it, and is refused without a *grant* for that (core/requests/stack_rights.hpp).
// A grant is a pattern such as "port:8080", "secret:shared_*", or "host". Pure; any thread.
//
// The rules: docs/reference/access.md#users-for-some-stacks
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

// The grant for all settings that otherwise need the role `admin`.
inline constexpr std::string_view kHostGrant = "host";

// What the text before the colon of a grant can be.
struct GrantKind {
  std::string_view name;   // "port"
  std::string_view gives;  // continues "That lets the user ..."
};

// Something outside its stack that a service uses.
struct Need {
  std::string grant;      // "port:8080"
  bool is_taken = false;  // another stack has it, so no grant helps
};

// Whether the scope has this stack. No scope has the empty name, which is the owner of nothing.
bool covers(const UserScope& scope, std::string_view stack);
// Whether one of the scope's grants matches `need`, such as "port:8080".
bool is_granted(const UserScope& scope, std::string_view need);
// The kind of a grant or a need, such as "port" for "port:8080"; null if the kind is unknown.
const GrantKind* kind_of_grant(std::string_view grant);

// Checks the patterns, and that they suit the role. Errors: invalid, too_large.
Status validate_scope(const UserScope& scope, Role role);

// The principal of a user's requests.
Principal principal_of(const User& user);
// The error for a scoped principal who lacks `grants`, with the command that gives them. `what` is the
// subject of its sentence. Requires: kind_of_grant() knows each.
tl::unexpected<Error> lacks_grants(const Principal& principal, std::string_view what,
                                   const std::vector<std::string>& grants);
// Fails with `denied` if the principal has a scope without this stack.
Status may_use_stack(const Principal& principal, const std::string& stack);

}  // namespace skep::model
