// Tests the bounds of the parser for JSON from outside.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/os/json.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

TEST_CASE("JSON is parsed up to its bounds, and what is inside a string doesn't count") {
  const skep::JsonBounds bounds{.depth = 2, .values = 6, .members = 2};
  const std::pair<std::string, std::string> rows[] = {
      {"[[1],[2]]", ""},
      {"[[[1]]]", "is nested too deeply"},
      {R"(["\"[[[,,,,,,:::"])", ""},
      {R"(["]]\\",[[1]]])", "is nested too deeply"},
      {"[1,2,3,4,5]", ""},
      {"[1,2,3,4,5,6]", "has more than 6 values"},
      {R"({"a":{"a":1,"b":2},"b":3})", ""},
      {R"({"a":{},"b":2,"c":3})", "has an object with more than 2 fields"},
      {"]]:,[", "is not valid JSON"},
      {"", "is not valid JSON"},
  };
  for (const auto& [text, wanted] : rows) {
    INFO(text);
    const bool discarded = skep::parse_json(text, bounds).is_discarded();
    CHECK((discarded ? skep::why_discarded(text, bounds) : "") == wanted);
  }
}
