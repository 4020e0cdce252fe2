// Tests times and bytes as text: RFC 3339 and base64.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "core/base/base64.hpp"
#include "core/base/time_text.hpp"
#include "core/base/url.hpp"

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

TEST_CASE("a URL's parts come back as they were written") {
  const auto parts = [](std::string_view text, std::string_view scheme = {}) {
    const std::optional<Url> url = parse_url(text, scheme);
    if (!url) return std::string("none");
    return url->scheme + " " + url->host + " " + (url->port ? std::to_string(*url->port) : "-") +
           " " + url->server + " " + url->target;
  };
  CHECK(parts("https://a:p%40@[::1]:8/x%2Fy?q={a|b}&r[]=5%#z") ==
        "https ::1 8 [::1]:8 /x%2Fy?q={a|b}&r[]=5%#z");
  CHECK(parts("host:514", "tcp") == "tcp host 514 host:514 ");
  CHECK(parts("unix:///run/my socket") == "unix  -  /run/my socket");
  CHECK(parts("tcp://host:99999") == "tcp host 0 host:99999 ");
  CHECK(parts("tcp://host:65537") == "tcp host 0 host:65537 ");
  for (const char* bad : {"host:514", "", "smtp://me:a/b@host", "smtp://a@b:c@host", "tcp://::1"})
    CHECK(parts(bad) == "none");
  CHECK(url_escape("a b/ü+~") == "a%20b%2F%C3%BC%2B~");
  CHECK(url_unescape("a+%2f%00", true) == std::string("a /\0", 4));
  CHECK(url_unescape("a+", false) == "a+");
  for (const char* bad : {"%", "%2", "%zz", "a%2"}) CHECK_FALSE(url_unescape(bad, false));
}

}  // namespace skep::model
