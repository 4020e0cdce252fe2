// The template of --format, applied to the daemon's JSON. It is parsed once, then printed for each
// object. The engine is core/templates/template.hpp.
//
// Go prints a missing map key as "<no value>" and rejects a missing struct field, but JSON doesn't
// distinguish maps from structs. At the top level a missing key is nearly always a typo, so it is
// an error. Below that, where the API omits empty values, it prints "<no value>".
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>

#include "cli/json.hpp"
#include "core/templates/template.hpp"

namespace skep::cli {

class Format {
 public:
  // Parses a --format template. As in docker, a literal `\t` or `\n` means a tab or a newline.
  static Result<Format> parse(std::string_view text);

  // Renders the format template for `object`. Fails if the template names a missing field.
  Result<std::string> print(const Json& object) const;

  // The header line for "table TEMPLATE". Each field becomes its column name, or its own name in
  // upper case.
  std::string header(const Json& column_names) const;

 private:
  templates::Template template_;
};

}  // namespace skep::cli
