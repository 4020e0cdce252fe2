// Go's text templates: the one engine behind `--format` and the `{{...}}` in specs.
//
// It has fields, variables, pipelines, parentheses, `if`, `with`, `range`, `else`, `break`,
// `continue`, comments, trim markers (`{{- ` and ` -}}`) and Go's built-in functions. Named
// templates (`define`, `template`, `block`) are refused. Each use adds its own functions.
//
// Templates come from users and run on the event loop, so parsing and running are bounded. An error
// is `invalid` and one sentence. It gives the line and may name a field, a variable or a function.
// It never quotes a value or the text between actions, which may be secret. Pure; any thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.hpp"
#include "core/templates/functions.hpp"
#include "core/templates/value.hpp"

namespace skep::templates {

// How much work and output templates may still use. Running a template subtracts what it used, so
// one Budget can limit several templates together.
struct Budget {
  // The evaluation steps allowed. Each piece of text, operand, function call and loop iteration
  // costs one step, plus one for every 64 bytes of the value that it yields.
  size_t steps = 100'000;
  size_t output_bytes = 2 * 1024 * 1024;  // twice the largest config
};

struct Piece;

class Template {
 public:
  // Fails on bad syntax, and on a function that is neither built in nor among `functions`. Copies
  // the functions that the text uses.
  static Result<Template> parse(std::string_view text, const Functions& functions = {});

  // Renders the template with `data`. Fails on an unknown field, on a function's error, and when
  // `budget` is used up.
  Result<std::string> print(const Value& data, Budget& budget) const;

  // Renders the template as a table's heading. Keeps literal text, replaces a field such as
  // {{.Spec.Name}} with the result of `name("Spec.Name")`, and skips blocks such as {{if}}.
  std::string outline(const std::function<std::string(const std::string&)>& name) const;

 private:
  std::shared_ptr<const std::vector<Piece>> pieces_;
};

// Whether the text contains a {{...}} action. If not, it expands to itself.
bool is_template(std::string_view text);

// Parses the template `text`, and returns its output for `data`.
Result<std::string> expand(std::string_view text, const Value& data, const Functions& functions,
                           Budget& budget);

}  // namespace skep::templates
