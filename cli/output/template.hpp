// The subset of Go's text templates commonly used with --format: `{{.Spec.Name}}`, `{{json .}}`,
// `{{index .Labels "a"}}`, `{{range .Tasks}}..{{end}}`, `{{if .X}}..{{else}}..{{end}}`, and upper,
// lower, title, len, join. A template is parsed once, then printed for each object.
//
// Variables, pipelines, comparisons and nested templates are rejected with an error, because output
// that differs from docker's is worse than no output.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "cli/json.hpp"
#include "core/model/result.hpp"

namespace skep::cli {

struct TemplateNode;

class Template {
 public:
  // As in docker, the two-character sequences `\t` and `\n` mean tab and newline.
  static Result<Template> parse(std::string_view text);

  // Fails when a named field does not exist in an object.
  Result<std::string> print(const Json& object) const;

  // The header line for "table TEMPLATE". Each field becomes its column name, or its own name in
  // upper case.
  std::string header(const Json& column_names) const;

 private:
  std::shared_ptr<const std::vector<TemplateNode>> nodes_;
};

}  // namespace skep::cli
