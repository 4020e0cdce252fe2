// The Compose Specification as a table of types, and the decoder that follows it.
//
// Decoding checks each key and value, and leaves one form of each: a port is a map, a command is a
// list, a path is absolute. Later steps rely on that. It adds no defaults, because files have yet
// to be merged. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/variables.hpp"

namespace skep::compose {

// Decodes `node` as a `type` of the table, such as "project". Drops the keys that start with "x-".
// Errors: invalid.
Status decode(Node& node, std::string_view type, const Scope& scope);

// The keys that a type of the table allows.
std::vector<std::string> keys_of(std::string_view type);

// "; did you mean X?" if one of `known` is close to `word`; else empty.
std::string suggestion(const std::string& word, const std::vector<std::string>& known);

}  // namespace skep::compose
