// Derives malformed requests from a valid one.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <span>
#include <string_view>

#include "sdk/conformance/case.hpp"

namespace skep::conformance {

enum class Mutation : uint8_t {
  not_json,        // empty, cut short, another kind of document: INVALID
  deep,            // thousands of levels: INVALID or ignored
  large,           // as large as a request may be: INVALID or ignored
  bad_utf8,        // invalid UTF-8: INVALID or ignored
  unknown_member,  // one more member: ignored
  wrong_member,    // key mistyped or absent: INVALID, naming the member
};
std::span<const Mutation> mutations();
std::string_view name_of(Mutation mutation);
std::string_view told(Mutation mutation);  // "are not JSON", after "requests that"

// Calls `operation` with mutations of the valid request `good` and checks each reply. Objects
// created by unknown_member are not removed. The driver must still respond after each call.
Status fuzz(Run& run, Driver& driver, const host::Operation& operation, const json& good,
            Mutation mutation);

}  // namespace skep::conformance
