// Validates and normalises ("decodes") a Compose file against the Compose Specification's schema.
//
// Decoding checks each key and value, and converts it to one canonical form: a port is a map, a
// command is a list, a path is absolute. All later code relies on that. It adds no defaults,
// because files have yet to be merged. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/variables.hpp"

namespace skep::compose {

// Validates and normalises `node` as the schema type `type`, such as "project". Drops the keys that
// start with "x-". Errors: invalid.
Status decode(Node& node, std::string_view type, const Scope& scope);

// The keys that the Compose schema allows in a map of `type`, such as "service".
std::vector<std::string> keys_of(std::string_view type);

// "; did you mean X?" if one of `known` is close to `word`; else empty.
std::string suggestion(const std::string& word, const std::vector<std::string>& known);

}  // namespace skep::compose
