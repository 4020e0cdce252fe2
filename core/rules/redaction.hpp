// Replaces passwords in a text with "***", wherever they have spread.
//
// A Compose file often uses one password from `.env` in the environment, the command and the health check. A user
// who may not see the environment must not find it in those other places, or in a status or log that quotes them.
// Values are matched line by line, because a program may print only a part of one. Labels and a program's own
// log stay as they are: proxies route by the former, and the latter is a stream. Pure; any thread.
//
// The rules: docs/reference/access.md#passwords-in-the-environment
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/model/objects.hpp"

namespace skep::model {

inline constexpr char kRedacted[] = "***";

class Redactor {
 public:
  Redactor() = default;
  explicit Redactor(const std::vector<std::string>& env) { add_environment(env); }

  // Adds the lines of a secret, except those so short that they would match by chance.
  void add_secret(std::string_view text);
  // Adds the values of these "NAME=VALUE". A short one, such as `true`, counts only if its name or its place
  // in a URL shows that it is a password.
  void add_environment(const std::vector<std::string>& env);

  // Takes time linear in the text's length.
  std::string operator()(std::string_view text) const;
  void apply(std::vector<std::string>& words) const;
  // Redacts the command, its arguments and the health check.
  void apply(ContainerSpec& container) const;

 private:
  void add_lines(std::string_view text, size_t bytes_min);
  // The length of the longest piece with which `text` begins, or 0.
  size_t match(std::string_view text) const;

  std::set<std::string, std::less<>> pieces_;
};

}  // namespace skep::model
