// The functions that a template can call.
//
// Go's own are always there. Docker adds one set where it formats output and another where it
// expands specs. Both have a `join`, with the arguments in a different order.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <map>
#include <string>

#include "core/base/result.hpp"
#include "core/templates/value.hpp"

namespace skep::templates {

// A piped value is the last argument. The engine adds the line and the function's name to an error.
using Function = std::function<Result<Value>(const List& arguments)>;
using Functions = std::map<std::string, Function>;

// A function of exactly one text, such as `env "NAME"`. It refuses other arguments.
Function text_function(std::function<Result<std::string>(const std::string&)> function);

// not, eq, ne, lt, le, gt, ge, len, index, slice, print, println, printf, html, js, urlquery.
// printf knows the verbs v, s, q, d, x, f and t, the flags - and 0, a width and a precision.
const Functions& built_in_functions();

// For --format and log tags: json, upper, lower, title, `split TEXT SEPARATOR`,
// `join LIST SEPARATOR`, `truncate TEXT BYTES`, `pad TEXT BEFORE AFTER`.
Functions format_functions();

// For specs, secrets and configs: `join SEPARATOR TEXT...`.
Functions spec_functions();

}  // namespace skep::templates
