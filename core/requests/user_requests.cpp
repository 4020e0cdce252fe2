// Adds and removes users of the API. Their list is part of the cluster's row.
// SPDX-License-Identifier: Apache-2.0
#include "core/requests/user_requests.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/rules/roles.hpp"
#include "core/rules/scopes.hpp"

namespace skep::requests {

Status add_user(store::Draft& draft, const NewUser& added) {
  if (!draft.cluster()) return fail(ErrorKind::not_found, "there is no cluster");
  const std::string& name = added.user.name;
  SKEP_TRY(model::validate_user_name(name));
  SKEP_TRY(model::validate_scope(added.user.scope, added.user.role));
  model::Cluster cluster = *draft.cluster();
  if (std::ranges::count(cluster.users, name, &model::User::name) > 0) {
    return fail(
        ErrorKind::conflict,
        "user " + name + " already exists; choose another name, or remove it with `skep user rm`");
  }
  if (cluster.users.size() >= kUsersMax) {
    return fail(ErrorKind::exhausted,
                fmt::format("a cluster can have {} users at most; remove one with `skep user rm`",
                            kUsersMax));
  }
  if (cluster.users.empty()) {
    cluster.user_root_pem = added.root_pem;
    cluster.user_root_key_pem = added.root_key_pem;
  }
  if (cluster.user_root_pem != added.root_pem || cluster.user_root_key_pem.empty()) {
    return fail(ErrorKind::conflict, "another user was added or removed just now; try again");
  }
  cluster.users.push_back(added.user);
  draft.put(std::move(cluster));
  return {};
}

Status change_scope(store::Draft& draft, const ScopeChange& change) {
  if (!draft.cluster()) return fail(ErrorKind::not_found, "there is no cluster");
  model::Cluster cluster = *draft.cluster();
  const auto user = std::ranges::find(cluster.users, change.user, &model::User::name);
  if (user == cluster.users.end())
    return fail(ErrorKind::not_found, "user " + change.user + " not found; see `skep user ls`");
  if (user->scope.stacks.empty())
    return fail(
        ErrorKind::invalid,
        "user " + change.user + " isn't limited to stacks; remove it, and add it with --stack");
  for (const auto list : {&model::UserScope::stacks, &model::UserScope::grants}) {
    for (const std::string& entry : change.scope.*list) {
      const bool had_it = std::erase(user->scope.*list, entry) > 0;
      if (!change.revokes) (user->scope.*list).push_back(entry);
      if (change.revokes && !had_it)
        return fail(ErrorKind::not_found,
                    "user " + change.user + " doesn't have " + entry + "; see `skep user ls`");
    }
  }
  if (user->scope.stacks.empty())
    return fail(ErrorKind::invalid, "a user can't lose its last stack; use `skep user rm`");
  SKEP_TRY(model::validate_scope(user->scope, user->role));
  draft.put(std::move(cluster));
  return {};
}

Status remove_user(store::Draft& draft, const std::string& name) {
  if (!draft.cluster()) return fail(ErrorKind::not_found, "there is no cluster");
  model::Cluster cluster = *draft.cluster();
  if (std::erase_if(cluster.users, [&](const model::User& user) { return user.name == name; }) ==
      0) {
    return fail(ErrorKind::not_found, "user " + name + " not found; see `skep user ls`");
  }
  if (cluster.users.empty()) {
    cluster.user_root_pem.clear();
    cluster.user_root_key_pem.clear();
  }
  draft.put(std::move(cluster));
  return {};
}

}  // namespace skep::requests
