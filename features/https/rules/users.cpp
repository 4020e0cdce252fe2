// A bcrypt hash is "$2y$", two digits of cost, "$", and 53 characters of salt and digest.
// SPDX-License-Identifier: Apache-2.0
#include "features/https/rules/users.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/base/text_file.hpp"

namespace skep::https {
namespace {

constexpr size_t kUsersFileBytesMax = 128 << 10;
constexpr size_t kBcryptBytes = 60, kUserNameBytesMax = 100;
constexpr int kCostMin = 4, kCostMax = 12;  // each step doubles the time; 4 takes about 1 ms

Result<User> parse_user(std::string_view line) {
  const size_t colon = std::min(line.find(':'), line.size());
  User user{std::string(line.substr(0, colon)),
            std::string(line.substr(std::min(colon + 1, line.size())))};
  const std::string& hash = user.hash;
  if (hash.starts_with("$$"))
    return fail(ErrorKind::invalid,
                "has $$ for each $, as a label needs it; in this file, write $");
  if (hash.size() != kBcryptBytes || !model::is_among(hash.substr(0, 4), "$2a$ $2b$ $2y$") ||
      hash[6] != '$' || !model::is_alphanumeric(hash.substr(7), "./"))
    return fail(ErrorKind::invalid,
                "isn't a user with a bcrypt hash; make it with `htpasswd -nB USER`");
  if (user.name.empty() || user.name.size() > kUserNameBytesMax ||
      !model::is_alphanumeric(user.name, "-._@+"))
    return fail(ErrorKind::invalid, "needs a user's name of up to 100 letters, digits and -._@+");
  const int cost = model::parse_number<int>(hash.substr(4, 2)).value_or(0);
  if (cost < kCostMin || cost > kCostMax)
    return fail(ErrorKind::invalid,
                "needs a cost from 4 to 12; make it with `htpasswd -nB -C 10 USER`");
  user.hash_time = std::chrono::milliseconds(1 << (cost - kCostMin));
  return user;
}

}  // namespace

Result<std::vector<User>> parse_users_file(std::string_view text) {
  if (text.size() > kUsersFileBytesMax) return fail(ErrorKind::invalid, "it is over 128 KiB");
  std::vector<User> users;
  size_t number = 0;
  SKEP_TRY_ASSIGN(const std::string lines, model::text_of_file("its data", text));
  for (const std::string& whole : model::split(lines, '\n')) {
    const std::string_view line = model::trimmed(whole);
    ++number;
    if (line.empty() || line.starts_with('#')) continue;
    Result<User> user = parse_user(line);
    if (user && std::ranges::count(users, user->name, &User::name) > 0)
      user = fail(ErrorKind::invalid, "repeats a user; remove the older line");
    if (!user)
      return fail(ErrorKind::invalid, fmt::format("line {} {}", number, user.error().message));
    users.push_back(std::move(*user));
  }
  if (users.empty())
    return fail(ErrorKind::invalid, "it has no user; add one with `htpasswd -B FILE USER`");
  return users;
}

}  // namespace skep::https
