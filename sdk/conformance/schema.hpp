// Validates documents against the published request and reply schemas.
//
// They are compiled in (sdk/schema/*.json at build time), so that an installed kit needs no folder.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "sdk/host/catalog.hpp"

namespace skep::conformance {

// Compiles the schemas now. Called before forking, it spares every case the work.
void compile_schemas();

// Describes what is wrong with a reply or an item as a sentence fragment ("has no member
// \"path\""), or returns nullopt. An operation without a published schema accepts any JSON
// document.
std::optional<std::string> check_reply(const host::Operation& operation, std::string_view text);
std::optional<std::string> check_item(const host::Operation& operation, std::string_view text);

// Describes how a driver's capabilities violate the schema of `interface`, or returns nullopt.
std::optional<std::string> check_capabilities(std::string_view interface, std::string_view text);

// Describes how `document` violates `schema` (a JSON Schema as text), or returns nullopt. An
// unusable schema is reported too.
std::optional<std::string> check_against(std::string_view schema, const nlohmann::json& document);

// The smallest configuration built from a schema's defaults: its required members that have a
// default.
nlohmann::json defaults_of(std::string_view schema);

}  // namespace skep::conformance
