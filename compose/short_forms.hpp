// Turns the short forms of the specification, such as "8080:80" and "./data:/data:ro", into long
// ones.
//
// The result is what a user could have written, and is decoded like that. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "compose/tree.hpp"

namespace skep::compose {

// Expands `node` if it is a short form of that type of the schema. Errors: invalid.
Status expand_short_form(Node& node, std::string_view type);

// Expands the short forms in a list of ports. A range becomes several entries.
Status expand_ports(Node& list, Budget& budget);

// The first and the last port of "8000-8010" or of "80"; nullopt for anything else.
std::optional<std::pair<int, int>> parse_port_range(const std::string& text);

}  // namespace skep::compose
