// Tests schema validation and its error messages.
// SPDX-License-Identifier: Apache-2.0
#include "lib/schema/documents.hpp"

#include <catch2/catch.hpp>
#include <string>

#include "lib/schema/json_schema.hpp"

#include "tests/unit/schema/recording.hpp"

using Catch::Contains;
using skep::ErrorKind;
using skep::Status;
using skep::schema::Documents;
using skep::schema::JsonSchema;
using skep::schema::Part;

namespace {

using skep::test::documents;
using skep::test::told;

std::string volume(std::string_view operation, Part part, std::string_view text) {
  return told(documents().check("skep.volume/1", operation, part, text));
}

}  // namespace

TEST_CASE("every published schema compiles") {
  const auto loaded = Documents::load();
  CHECK(told(loaded ? Status() : skep::fail(loaded.error())) == "fits");
}

TEST_CASE("a valid document is accepted, even with unknown members") {
  CHECK(volume("create", Part::request, R"({"volume":"data"})") == "fits");
  CHECK(volume("create", Part::request,
               R"({"volume":"data","options":{"size":"1g"},"cluster":true,"new":[1]})") == "fits");
  CHECK(volume("publish", Part::reply, R"({"path":"/srv/data"})") == "fits");
}

TEST_CASE("the error for an invalid document names operation, part and field") {
  CHECK(volume("create", Part::request, "{}") ==
        "skep.volume/1 create request: the document: Missing required property 'volume'");
  CHECK_THAT(volume("publish", Part::reply, R"({"path":"data"})"),
             Contains("skep.volume/1 publish reply: /path: "));
  CHECK_THAT(volume("list", Part::reply,
                    R"({"volumes":[{"volume":"a","handle":1},{"volume":2,"handle":1}]})"),
             Contains("/volumes/1/volume: "));
  CHECK_THAT(volume("create", Part::request, R"({"volume":"data","cluster":"some"})"),
             Contains("/cluster: "));
  CHECK_THAT(volume("create", Part::request, R"({"volume":"data","capacity_bytes":"1"})"),
             Contains("/capacity_bytes: "));
  CHECK_THAT(volume("create", Part::request, "{"), Contains("the document is no JSON"));
}

TEST_CASE("a detail is validated only for operations that define one") {
  const auto detail = [](std::string_view operation, std::string_view text) {
    return told(documents().check("skep.lb/1", operation, Part::detail, text));
  };
  CHECK(detail("apply", R"({"failed":[{"service":"web","reason":"no room"}]})") == "fits");
  CHECK_THAT(detail("apply", R"({"failed":[{"service":"web"}]})"), Contains("/failed/0: "));
  CHECK_THAT(detail("cut", "{}"), Contains("there is no schema for it"));
}

TEST_CASE("an unknown operation or interface is not found") {
  const Status nowhere = documents().check("skep.volume/1", "melt", Part::request, "{}");
  REQUIRE_FALSE(nowhere);
  CHECK(nowhere.error().kind == ErrorKind::not_found);
  CHECK_FALSE(documents().has("skep.nothing/1", "create", Part::request));
}

TEST_CASE("capabilities are validated per driver kind") {
  CHECK(told(documents().check_capabilities("skep.volume/1", R"({"scope":"local"})")) == "fits");
  CHECK_THAT(told(documents().check_capabilities("skep.volume/1", R"({"scope":"here"})")),
             Contains("skep.volume/1 capabilities: /scope: "));
  CHECK_THAT(told(documents().check_capabilities("skep.lb/1", "{}")), Contains("protocols"));
  CHECK(told(documents().check_capabilities("skep.base/1", R"({"any":1})")) == "fits");
}

TEST_CASE("an invalid schema is refused") {
  CHECK_FALSE(JsonSchema::compile_text("{"));
  CHECK_FALSE(JsonSchema::compile_text("[]"));
  CHECK_FALSE(JsonSchema::compile_text(R"({"type":"thing"})"));
  CHECK(JsonSchema::compile_text(R"({"type":"object"})"));
}
