// Checks that an untrusted JSON Schema is safe to validate with.
//
// A driver supplies schemas for its settings, and may be buggy or malicious. The validator,
// valijson, recurses into references and nesting, and matches regexes by backtracking. So a "$ref"
// cycle on one value, unbounded nesting or nested repetition in a regex would crash or hang skepd.
// No legitimate schema needs what is rejected here.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstddef>
#include <nlohmann/json_fwd.hpp>

#include "core/base/result.hpp"

namespace skep::schema {

inline constexpr size_t kDepthMax = 64;          // nesting of objects and arrays
inline constexpr size_t kSchemaStepsMax = 1000;  // per value, following references
// The longest string allowed, in bytes, if the schema has a regex with unbounded repetition.
inline constexpr size_t kMatchedTextMax = 4096;

struct Patterns {
  bool any_unbounded = false;  // kMatchedTextMax holds for the documents
};

// Checks that a driver's JSON Schema can't crash or hang the validator. Returns the facts about its
// regexes that check_document() needs. Errors: invalid, with the reason.
Result<Patterns> check_harmless(const nlohmann::json& schema);

// Checks that a document is safe for valijson: not nested too deeply, and with no string too long
// for these patterns. Returns ErrorKind::invalid otherwise.
Status check_document(const nlohmann::json& document, const Patterns& patterns);

}  // namespace skep::schema
