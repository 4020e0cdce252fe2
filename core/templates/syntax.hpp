// The syntax tree of a Go template, for use inside this folder only.
//
// Pipelines and parentheses become nested calls: `.Name | printf "%s"` is `printf "%s" .Name`.
// Variables are resolved to indexes into one list; `$` has index 0.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/templates/functions.hpp"

namespace skep::templates {

// An expression in a template: a constant, the dot, a variable or a function call.
struct Term {
  // `all` and `any` are Go's `and` and `or`, which use short-circuit evaluation.
  enum class Kind : uint8_t { constant, dot, variable, call, all, any };
  Kind kind = Kind::constant;
  Value constant;
  size_t variable = 0;
  std::string name;  // of the function
  Function function;
  std::vector<Term> arguments;
  std::vector<std::string> fields;  // looked up one after the other in what the term yields
};

// One part of a template: literal text, a {{...}} action, or a whole block up to its {{end}}.
struct Piece {
  enum class Kind : uint8_t { text, action, conditional, with, loop, leave_loop, next_iteration };
  Kind kind = Kind::text;
  size_t line = 1;
  std::string text;
  Term term;
  std::vector<size_t> variables;  // what the action sets; then it prints nothing
  std::vector<Piece> body;
  std::vector<Piece> otherwise;  // after {{else}}
};

Result<std::vector<Piece>> parse_pieces(std::string_view text, const Functions& functions);

// Prefixes an error with its position: "template: line 3: WHY".
Error error_at(size_t line, const Error& why);

}  // namespace skep::templates
