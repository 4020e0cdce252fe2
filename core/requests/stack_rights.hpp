// Decides what a user with a scope (core/rules/scopes.hpp) may put into a stack.
//
// A service may use what its own stack owns. Everything else that its spec names is a need, and must be
// granted. Such a refusal is the same whether the named object exists or not. Only then is the user
// told that a name or a port is taken, but not which stack has it. Pure; any thread.
//
// The rules: docs/reference/access.md#users-for-some-stacks
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "core/store/view.hpp"

namespace skep::requests {

// The outcome of asking a registry for each image, with the login that the user has sent. The keys
// are as in the specs. A node may have anybody's private image, so its name alone proves nothing.
using RegistryAnswers = std::map<std::string, Status>;

// Checks a deploy, a rollback or the update of one service by `principal`, and sets the specs'
// guarded_volumes. `change` was planned on the user's scoped view, and `whole` is the whole cluster.
// Without `answers`, as in a dry run, images aren't checked. Errors: denied, conflict, invalid.
// Requires: the principal has a scope.
Status admit_change(const store::View& whole, const model::Principal& principal,
                    model::StackChange& change, const RegistryAnswers* answers);

// What a scoped user is told in place of `error`, which may name the objects of others.
Error without_names(const Error& error);

// Fails with `conflict` if the stack `claimant` is about to treat an object as its own that `owner`
// owns, and a scoped user can change that stack. Names overlap: the volume `b_data` of the stack `shop`
// is the volume `data` of the stack `shop_b`. `what` is such as "volume shop_b_data".
Status refuse_squatted(const store::View& view, const std::string& what, const std::string& owner,
                       const std::string& claimant);

}  // namespace skep::requests
