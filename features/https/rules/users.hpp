// Parses a site's file of users, as `htpasswd -B` writes it: a line `NAME:HASH` for each.
//
// Only bcrypt is accepted. HAProxy computes a hash on the thread that also serves requests, and once for
// each user whenever it reloads. So the cost of a hash is limited, and so is their sum. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "core/base/result.hpp"

namespace skep::https {

// How long the hashes of all sites' users may take together.
inline constexpr std::chrono::seconds kAllHashesTimeMax{5};

// Both texts are safe to write into the proxy's configuration, between single quotes.
struct User {
  std::string name;
  std::string hash;
  std::chrono::milliseconds hash_time{};  // an estimate, for a server's processor
};

// Returns at least one user. Errors: invalid, with a line's number but none of its text.
Result<std::vector<User>> parse_users_file(std::string_view text);

}  // namespace skep::https
