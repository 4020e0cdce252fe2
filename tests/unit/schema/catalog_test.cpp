// Tests that the schemas (documents) and the catalog (tables) describe the same operations.
// SPDX-License-Identifier: Apache-2.0
#include "lib/host/catalog.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "lib/schema/schemas.hpp"

namespace {

using nlohmann::ordered_json;
using skep::host::Effect;
using skep::host::Interface;
using skep::host::Operation;

// A request's required fields, following references.
std::vector<std::string> required_fields(const ordered_json& file, ordered_json request) {
  if (request.contains("$ref")) {
    const std::string target = request.at("$ref");
    request = file.at("definitions").at(target.substr(target.rfind('/') + 1));
  }
  return request.value("required", std::vector<std::string>());
}

}  // namespace

TEST_CASE("the schemas match the catalog's interfaces, in order") {
  std::vector<std::string> published;
  for (const auto& schema : skep::schema::schemas()) published.emplace_back(schema.interface);
  std::vector<std::string> wanted;
  for (const Interface& interface : skep::host::interfaces()) wanted.emplace_back(interface.id);
  CHECK(published == wanted);
}

TEST_CASE(
    "a schema has its table's operations in order, requires their keys, and has streams' items") {
  for (const Interface& interface : skep::host::interfaces()) {
    const ordered_json file = ordered_json::parse(skep::schema::schema_of(interface.id));
    REQUIRE(file.at("operations").size() == interface.operations.size());
    auto published = file.at("operations").begin();
    for (const Operation& operation : interface.operations) {
      INFO(interface.id << " " << operation.name);
      CHECK(published.key() == std::string(operation.name));
      CHECK(published->contains("item") == (operation.effect == Effect::streams));
      if (!operation.key.empty()) {
        const auto fields = required_fields(file, published->at("request"));
        CHECK(std::count(fields.begin(), fields.end(), operation.key) > 0);
      }
      ++published;
    }
  }
}
