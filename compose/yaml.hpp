// YAML in both directions, with libyaml. Pure; any thread.
//
// Unquoted scalars are typed as Compose types them: `yes` and `22:22` are text, but `0755` is 493.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/tree.hpp"

namespace skep::compose {

// The documents of a file, with aliases and `<<` resolved. `name` is for positions.
// Errors: invalid.
Result<std::vector<Node>> parse_yaml(const std::string& name, std::string_view text,
                                     Budget& budget);

// The number or boolean that unquoted `text` stands for, as JSON; nullopt if it is text.
std::optional<std::string> literal_value(std::string_view text);

// Formats JSON as YAML. Errors: invalid (a text isn't UTF-8).
Result<std::string> to_yaml(const Json& json);

}  // namespace skep::compose
