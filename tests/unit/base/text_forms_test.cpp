// Tests times and bytes as text: RFC 3339 and base64.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/base/base64.hpp"
#include "core/base/time_text.hpp"

namespace skep::model {

TEST_CASE("times are parsed and printed as RFC 3339") {
  CHECK(time_text({}) == "0001-01-01T00:00:00Z");
  CHECK(time_text({1'700'000'000'120'000'000}) == "2023-11-14T22:13:20.12Z");
  CHECK(time_text_nine({1'700'000'000'120'000'000}) == "2023-11-14T22:13:20.120000000Z");
  CHECK(parse_time("0001-01-01T00:00:00Z")->unix_ns == 0);
  CHECK(parse_time("2023-11-14T22:13:20.12Z")->unix_ns == 1'700'000'000'120'000'000);
  CHECK(parse_time("2023-11-15T00:13:20+02:00")->unix_ns == 1'700'000'000'000'000'000);
  for (const char* bad :
       {"", "2023", "2023-13-01T00:00:00Z", "2023-11-14T22:13:20", "2023-11-14T22:13:20.Z",
        "2023-11-14T22:13:20Zx", "9999-01-01T00:00:00Z"}) {
    CHECK_FALSE(parse_time(bad));
    CHECK_FALSE(time_or_unset(bad));
  }
}

TEST_CASE("base64 takes both alphabets") {
  for (const std::string& bytes :
       {std::string(""), std::string("a"), std::string("ab"), std::string("\xfb\xff\xfe", 3)}) {
    CHECK(from_base64(to_base64(bytes)) == bytes);
  }
  CHECK(from_base64("-_8") == from_base64("+/8="));
  CHECK_FALSE(from_base64("a"));
  CHECK_FALSE(from_base64("a*bc"));
}

}  // namespace skep::model
