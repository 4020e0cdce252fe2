// Tests that the schemas (documents) and the catalog (tables) describe the same operations.
// SPDX-License-Identifier: Apache-2.0
#include "sdk/host/catalog.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "sdk/schema/schemas.hpp"

namespace {

using nlohmann::ordered_json;
using skep::host::Effect;
using skep::host::Interface;
using skep::host::Operation;

// A request's required members, following references.
std::vector<std::string> required_members(const ordered_json& file, ordered_json request) {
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

TEST_CASE("a schema has the operations of its table, in the table's order") {
  for (const Interface& interface : skep::host::interfaces()) {
    INFO(interface.id);
    const ordered_json file = ordered_json::parse(skep::schema::schema_of(interface.id));
    std::vector<std::string> published;
    for (const auto& [name, operation] : file.at("operations").items()) published.push_back(name);
    std::vector<std::string> wanted;
    for (const Operation& operation : interface.operations) wanted.emplace_back(operation.name);
    CHECK(published == wanted);
  }
}

TEST_CASE("the member that names an operation's object is required") {
  for (const Interface& interface : skep::host::interfaces()) {
    const ordered_json file = ordered_json::parse(skep::schema::schema_of(interface.id));
    for (const Operation& operation : interface.operations) {
      if (operation.key.empty()) continue;
      INFO(interface.id << " " << operation.name);
      const auto members = required_members(
          file, file.at("operations").at(std::string(operation.name)).at("request"));
      CHECK(std::find(members.begin(), members.end(), operation.key) != members.end());
    }
  }
}

TEST_CASE("streams, and only streams, have items") {
  for (const Interface& interface : skep::host::interfaces()) {
    const ordered_json file = ordered_json::parse(skep::schema::schema_of(interface.id));
    for (const Operation& operation : interface.operations) {
      INFO(interface.id << " " << operation.name);
      CHECK(file.at("operations").at(std::string(operation.name)).contains("item") ==
            (operation.effect == Effect::streams));
    }
  }
}
