// Placement constraints: "node.role==worker", "node.labels.disk!=ssd".
//
// A constraint compares one node property with a whole string, ignoring case. All of a service's
// constraints must hold. A missing label counts as the empty string, so `!=` matches it. Unlike in
// Docker, an unknown key is rejected when the spec is set instead of silently never matching.
// node.ip takes an address or a CIDR block, and node.platform.arch either name of an architecture.
//
// The rules: docs/reference/semantics.md#constraints
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/model/objects.hpp"

namespace skep::model {

struct Constraint {
  std::string key;    // "node.role", "node.labels.disk"; the label name keeps its case
  bool equal = true;  // false: "!="
  std::string value;
  bool operator==(const Constraint&) const = default;
};

// Parses a placement constraint such as "node.role==manager". Returns `invalid`, quoting the text,
// for an unknown key, a missing operator, an empty value, or a node.ip that is not an address.
Result<Constraint> parse_constraint(std::string_view text);

// Parses all of `texts`. Fails at the first invalid constraint, and quotes it in the error.
Result<std::vector<Constraint>> parse_constraints(const std::vector<std::string>& texts);

// The node's value for the key "node.labels.NAME" or "engine.labels.NAME"; empty for other keys.
std::string node_label(const Node& node, std::string_view key);

// Whether the node meets all constraints of a validated task template.
bool satisfies_constraints(const Node& node, const TaskSpec& task);
bool matches(const Constraint& constraint, const Node& node);
bool matches_all(const std::vector<Constraint>& constraints, const Node& node);

// Whether no node that meets `required`, a constraint with "==", can meet `other`, which has the
// same key. False if that isn't certain.
bool rules_out(const Constraint& required, const Constraint& other);

// Whether two versions of a node differ in anything that a constraint can read.
bool constraint_values_differ(const Node& before, const Node& after);

// Whether `text` is an IPv4 or IPv6 address, or a range that has no bits beyond its prefix.
bool is_address_block(std::string_view text);

}  // namespace skep::model
