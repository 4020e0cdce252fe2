// Parses files of NAME=VALUE lines, in the dialects that Compose and Docker define.
//
// It is stricter than they are only where they would cut a value short or keep what nobody meant:
// docs/reference/compose.md#text-files lists those forms. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"

namespace skep::model {

enum class Dialect : uint8_t {
  compose,  // .env: quotes, escapes and comments. A `$` that must not be expanded comes out as `$$`.
  keys,     // the same, but `$` is an ordinary character, and each name needs a value
  docker,   // `docker run --env-file`: a value is the rest of its line, as it stands
};

struct Assignment {
  size_t line = 0;
  std::string name;
  std::optional<std::string> value;  // none: the name stands alone, and takes the caller's value
};

// Errors: invalid, as "FILE:LINE: ...". The message has nothing of the text, which may be a secret.
Result<std::vector<Assignment>> parse_variables_file(std::string_view file, std::string_view bytes,
                                                     Dialect dialect);

}  // namespace skep::model
