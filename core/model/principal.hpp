// Who sends a request to the Engine API, and in which role.
//
// The roles are ordered: each may do everything that the one before it may. A permission is
// therefore just the lowest role that has it. docs/reference/access.md says what each role is for.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace skep::model {

enum class Role : uint8_t { read = 1, deploy, admin };

constexpr std::string_view role_name(Role role) {
  return role == Role::admin ? "admin" : role == Role::deploy ? "deploy" : "read";
}

// The inverse of role_name(); nullopt for any other word.
constexpr std::optional<Role> parse_role(std::string_view name) {
  for (const Role role : {Role::read, Role::deploy, Role::admin}) {
    if (role_name(role) == name) return role;
  }
  return std::nullopt;
}

// Limits a user to some stacks (core/rules/scopes.hpp). In both lists, `*` stands for any text.
struct UserScope {
  std::vector<std::string> stacks{};  // "shop", "shop-pr-*"
  std::vector<std::string> grants{};  // what they may use besides their own objects: "port:8080"
  bool operator==(const UserScope&) const = default;
};

struct Principal {
  std::string name;  // for messages and the audit log: "user:alice", "uid:0"
  Role role = Role::read;
  std::shared_ptr<const UserScope> scope{};  // null: the role holds for the whole cluster
};

}  // namespace skep::model
