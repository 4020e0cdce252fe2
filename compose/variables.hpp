// Substitutes variables like `${NAME:-default}` in Compose files, and parses .env files.
//
// Pure; any thread. The rules: docs/reference/compose.md#how-files-are-read
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <set>

#include "compose/tree.hpp"

namespace skep::compose {

using Variables = std::map<std::string, std::string>;

// The context for loading one Compose project: its variables, base folder, size limit and warnings.
struct Scope {
  Variables variables;
  std::string folder;  // relative paths start here
  Budget& budget;
  std::set<std::string>& warnings;

  // The absolute, normalised form of `path`.
  std::string resolve(const std::string& path) const;
};

// Fails if `text` has a value of a file that sops has encrypted. Errors: invalid.
Status refuse_ciphertext(const Position& at, std::string_view text);

// Replaces the variables in all values of the tree. An unset variable is empty, and adds a warning.
// Errors: invalid.
Status interpolate(Node& tree, const Scope& scope);

// parse_env_file() adds the variables of a file such as .env to `into`. A $NAME in a value is
// looked up in `scope`, and then in `into`. In the raw format, quotes and `$` are ordinary
// characters. Errors: invalid.
enum class EnvFormat : uint8_t { usual, raw };
Status parse_env_file(const std::string& name, std::string_view text, EnvFormat format,
                      const Scope& scope, Variables& into);

// Escapes each `$` in the values as `$$`, so that loading the result substitutes no variables.
Json escape_variables(Json json);

}  // namespace skep::compose
