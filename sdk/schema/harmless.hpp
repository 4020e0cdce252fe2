// Checks that an untrusted schema is safe to apply.
//
// A driver's descriptor contains schemas, and a driver may be buggy or malicious. valijson follows
// references and nesting recursively and matches patterns by backtracking. So a schema with a
// reference cycle on one value, unbounded nesting or nested repetition would crash or hang the
// host. No legitimate schema needs what is rejected here.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstddef>
#include <nlohmann/json_fwd.hpp>

#include "core/base/result.hpp"

namespace skep::schema {

inline constexpr size_t kDepthMax = 64;          // nesting of objects and arrays
inline constexpr size_t kSchemaStepsMax = 1000;  // per value, following references
// The longest string, in bytes, in a document whose schema has a pattern with unbounded repetition.
inline constexpr size_t kMatchedTextMax = 4096;

struct Patterns {
  bool any_unbounded = false;  // kMatchedTextMax holds for the documents
};

// Returns ErrorKind::invalid with the reason if the schema is unsafe.
Result<Patterns> check_harmless(const nlohmann::json& schema);

// Checks that a document is safe for valijson: not nested too deeply, and with no string too long
// for these patterns. Returns ErrorKind::invalid otherwise.
Status check_document(const nlohmann::json& document, const Patterns& patterns);

}  // namespace skep::schema
