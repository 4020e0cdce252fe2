// The subset of Go's text templates commonly used with --format: `{{.Spec.Name}}`, `{{json .}}`,
// `{{index .Labels "a"}}`, `{{range .Tasks}}..{{end}}`, `{{if .X}}..{{else}}..{{end}}`, and upper,
// lower, title, len, join. A template is parsed once, then printed for each object.
//
// Variables, pipelines, comparisons and nested templates are rejected with an error, because output
// that differs from docker's is worse than no output.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/model/result.hpp"
#include "core/model/templates/value.hpp"

namespace skep::templates {

struct TemplateNode;

class Template {
 public:
  static Result<Template> parse(std::string_view text);

  // Fails when a named field does not exist in an object.
  Result<std::string> print(const Value& object) const;

  // The text outside of all blocks, with each printed field replaced by `name("Spec.Name")`.
  std::string outline(const std::function<std::string(const std::string&)>& name) const;

 private:
  std::shared_ptr<const std::vector<TemplateNode>> nodes_;
};

}  // namespace skep::templates
