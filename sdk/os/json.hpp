// The one parser for JSON from outside a program: from a client, a node, a driver or a registry.
//
// nlohmann::json parses any depth, but it copies, compares and prints by recursion, so a deep value
// overflows the stack later. Three bytes of text can also take a hundred in memory. So the text is
// parsed only after a scan has found its depth and its count of values within limits. The caller
// limits its length.
//
// skep's programs and its own drivers share this; it isn't part of the public driver API. Pure; any
// thread. See docs/internals/inputs.md#json.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>
#include <vector>

namespace skep {

// Limits on the nesting and size of a JSON document.
struct JsonBounds {
  size_t depth = 64;          // of objects and arrays, as in a request to a driver
  size_t values = 2'000'000;  // in all; an empty object or array counts twice
  // The maximum number of fields in one object. Set it when parsing into ordered_json, which takes
  // quadratic time because it compares each new name with all earlier names.
  size_t members = SIZE_MAX;
};

// Checks `text` against `bounds`. Returns a phrase for the first limit that is exceeded, such as
// "is nested too deeply", or "" if none is. `text` needn't be valid JSON.
inline std::string json_excess(std::string_view text, const JsonBounds& bounds) {
  std::vector<size_t> members;  // so far, of each object and array that is open
  size_t values = 1;
  bool quoted = false;
  for (size_t at = 0; at < text.size(); ++at) {
    const char next = text[at];
    if (next == '\\') ++at;
    if (next == '"') quoted = !quoted;
    if (quoted) continue;
    const bool opens = next == '[' || next == '{';
    if (opens) members.push_back(0);
    if (members.empty()) continue;
    if (members.size() > bounds.depth) return "is nested too deeply";
    if ((opens || next == ',') && ++values > bounds.values)
      return "has more than " + std::to_string(bounds.values) + " values";
    if (next == ':' && ++members.back() > bounds.members)
      return "has an object with more than " + std::to_string(bounds.members) + " fields";
    if (next == ']' || next == '}') members.pop_back();
  }
  return "";
}

// Parses untrusted JSON without throwing. If `text` is malformed or exceeds `bounds`,
// is_discarded() is true of the result. Such a value has no type and contains nothing, and its
// at(), value() and get() throw as for any wrong type.
template <class Json = nlohmann::json>
Json parse_json(std::string_view text, const JsonBounds& bounds = {}) {
  if (!json_excess(text, bounds).empty()) return Json(Json::value_t::discarded);
  return Json::parse(text, nullptr, /*allow_exceptions=*/false);
}

// Why parse_json() has discarded `text`, as the end of a sentence: "is not valid JSON".
inline std::string why_discarded(std::string_view text, const JsonBounds& bounds = {}) {
  const std::string excess = json_excess(text, bounds);
  return excess.empty() ? "is not valid JSON" : excess;
}

}  // namespace skep
