// The published JSON Schemas for every operation's documents, embedded in the program.
//
// generate.py writes one file per interface. The build embeds them, so that the conformance kit and
// commands need no installed files. Each is a JSON object:
//     {"interface": "skep.volume/1", "definitions": {..., "capabilities"?: SCHEMA},
//      "operations": {"publish": {"summary", "errors"?: {CODE: WHEN}, "request": SCHEMA,
//                     "reply": SCHEMA, "item"?: SCHEMA (of a stream), "detail"?: SCHEMA (of an
//                     error)}}}
// A SCHEMA is JSON Schema draft-07; its references point to the file's own definitions. See
// documents.hpp for validation.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <span>
#include <string_view>

namespace skep::schema {

struct Schema {
  std::string_view interface;  // "skep.volume/1"
  std::string_view text;       // the whole file
};

// All schemas. Valid for the life of the process. [any-thread]
std::span<const Schema> schemas();

// The JSON schema file of an interface such as "skep.volume/1"; empty if unknown. [any-thread]
std::string_view schema_of(std::string_view interface);

}  // namespace skep::schema
