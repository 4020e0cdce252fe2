// The functions that a template can call.
//
// Go's built-in functions are always available. As in Docker, `--format` output has one extra set,
// and specs have another. Both sets have a `join`, with the arguments in a different order.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>
#include <string>

#include "core/base/result.hpp"
#include "core/templates/value.hpp"

namespace skep::templates {

// A function that a template can call. In a pipeline such as `x | f a`, x becomes the last
// argument. If it fails, the engine adds the line number and the function's name to the error.
using Function = std::function<Result<Value>(const List& arguments)>;
using Functions = std::map<std::string, Function>;

// Wraps a function that takes exactly one string, such as `env "NAME"`. Other arguments are
// refused.
Function text_function(std::function<Result<std::string>(const std::string&)> function);

// Returns the functions that all templates have: not, eq, ne, lt, le, gt, ge, len, index, slice,
// print, println, printf, html, js, urlquery. printf knows the verbs v, s, q, d, x, f and t, the
// flags - and 0, a width and a precision.
const Functions& built_in_functions();

// For --format and log tags: json, upper, lower, title, `split TEXT SEPARATOR`,
// `join LIST SEPARATOR`, `truncate TEXT BYTES`, `pad TEXT BEFORE AFTER`.
Functions format_functions();

// The functions for templates in specs, secrets and configs: `join SEPARATOR TEXT...`.
Functions spec_functions();

}  // namespace skep::templates
