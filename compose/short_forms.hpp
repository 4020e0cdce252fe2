// Expands Compose's short syntax, such as "8080:80" and "./data:/data:ro", to its long syntax.
//
// The result is then validated as if the user had written it. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <set>

#include "compose/tree.hpp"

namespace skep::compose {

// Expands `node` to Compose's long syntax for the schema type `type`, if needed. What it
// ignores is added to `warnings`. Errors: invalid.
Status expand_short_form(Node& node, std::string_view type, std::set<std::string>& warnings);

// Expands the short forms in a list of ports. A range becomes several entries.
Status expand_ports(Node& list, Budget& budget);

// The first and the last port of "8000-8010" or of "80"; nullopt for anything else.
std::optional<std::pair<int, int>> parse_port_range(const std::string& text);

}  // namespace skep::compose
