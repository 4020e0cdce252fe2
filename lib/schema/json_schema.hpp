// Validates a document against a JSON Schema (draft-07, as far as libvalijson supports it).
//
// A compiled schema is immutable; checking is [any-thread]. Both schema and document may be
// untrusted: input that would crash or hang the validator is rejected (harmless.hpp).
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <string_view>

#include "core/base/result.hpp"

namespace skep::schema {

class JsonSchema {
 public:
  // Compiles a schema. Fails with ErrorKind::invalid if the text isn't JSON or isn't a schema.
  static Result<JsonSchema> compile_text(std::string_view text);
  static Result<JsonSchema> compile(const nlohmann::json& schema);

  JsonSchema(JsonSchema&&) noexcept;
  JsonSchema& operator=(JsonSchema&&) noexcept;
  ~JsonSchema();

  // Validates `document` against the schema. A mismatch is ErrorKind::invalid, and its message
  // begins with the field's JSON pointer ("/ports/0/protocol: ..."), or "the document" for the
  // root.
  Status check(const nlohmann::json& document) const;
  // Like check(), for a person's settings or options: the message lists the keys if one is unknown, and shows
  // the schema of a wrong value.
  Status check_settings(const nlohmann::json& settings) const;
  // Like check(), but also fails if the text isn't JSON.
  Status check_text(std::string_view text) const;

 private:
  struct Parts;
  explicit JsonSchema(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace skep::schema
