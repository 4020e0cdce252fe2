// Tests which values count as passwords, and that none of them is left in a text.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/redaction.hpp"

#include <catch2/catch.hpp>

namespace skep::model {
namespace {

TEST_CASE("a short value is redacted only if its name or its URL shows that it is a password") {
  const Redactor redactor({"DEBUG=true", "DB_PASS=1234", "TITLE=a long title", "BARE", "PIN=123",
                           "URL=postgres://app:s3c@t@db/app", "CERT=first line\r\nsecond line"});
  CHECK(redactor("true 1234 123 a long title.") == "true *** 123 ***.");
  CHECK(redactor("psql -W s3c@t; second line") == "psql -W ***; ***");
}

TEST_CASE("values that overlap, begin alike or are very long leave no part behind") {
  std::string key;
  for (int number = 0; number < 200; ++number) key += std::to_string(number);
  const Redactor redactor({"KEY=abcd", "KEY=abcdef", "KEY=abcdeg", "KEY=efgh", "KEY=" + key});
  CHECK(redactor("<abcdez> <abcdefgh> <abc>") == "<***ez> <***> <abc>");
  CHECK(redactor("<" + key + ">") == "<***>");
}

}  // namespace
}  // namespace skep::model
