// Parses and writes the YAML of Compose files, using libyaml. Pure; any thread.
//
// As in Compose, the unquoted scalars `yes` and `22:22` are strings, but `0755` is an octal number.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/tree.hpp"

namespace skep::compose {

// Parses a file's YAML documents, and resolves aliases and `<<`. `name` is the file's name in error
// messages. Errors: invalid.
Result<std::vector<Node>> parse_yaml(const std::string& name, std::string_view text,
                                     Budget& budget);

// The number or boolean that unquoted `text` stands for, as JSON; nullopt if it is text.
std::optional<std::string> literal_value(std::string_view text);

// Formats JSON as YAML. Errors: invalid (a text isn't UTF-8).
Result<std::string> to_yaml(const Json& json);

}  // namespace skep::compose
