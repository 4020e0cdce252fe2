// JSON helpers for commands: reads daemon responses by path and preserves their key order.
//
// Objects are not decoded into core/model types, because a command that edits a spec sends back
// what it read and must not lose unknown fields. Reading is lenient, because an absent key, null
// and the empty value mean the same in Docker's API. Only the .cpp files that need nlohmann/json
// include it.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "compose/json.hpp"
#include "core/model/task_conditions.hpp"

namespace skep::cli {

using compose::Json;
using compose::value_at;

// The value at `path` as a string, integer or boolean; empty, 0 or false if missing or of another
// type.
std::string text_at(const Json& in, std::string_view path);
int64_t integer_at(const Json& in, std::string_view path);
bool flag_at(const Json& in, std::string_view path);

// The array at `path`, or an empty one, for range-for over a value that may be null.
const Json& array_at(const Json& in, std::string_view path);

// Formats JSON on one line, without spaces.
std::string compact(const Json& value);

// Formats JSON as `inspect` prints it: indented by four.
std::string indented(const Json& value);

// The text of a condition of `task`, which is from GET /tasks?fold=1. Nullopt if it has none of
// this kind.
std::optional<std::string> condition_text(const Json& task, model::ConditionKind kind);

}  // namespace skep::cli
