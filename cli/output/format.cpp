// Implements --format: applies a Go-style template to JSON, and derives a table's headings from it.
// SPDX-License-Identifier: Apache-2.0
#include "cli/output/format.hpp"

#include <nlohmann/json.hpp>

#include "core/base/text.hpp"

namespace skep::cli {
namespace {

using templates::Object;
using templates::Value;

// docker's heading for a field without a column: "CreatedAt" becomes "CREATED AT"; "ID" stays one
// word.
std::string heading_of(const std::string& field) {
  const auto capital = [](char c) { return c >= 'A' && c <= 'Z'; };
  const auto small = [](char c) { return c >= 'a' && c <= 'z'; };
  std::string heading;
  for (size_t i = 0; i < field.size(); ++i) {
    if (i > 0 && capital(field[i]) && small(field[i - 1])) heading += ' ';
    heading += small(field[i]) ? static_cast<char>(field[i] - 32) : field[i];
  }
  return heading;
}

Value template_value(const Json& json, Object::Kind kind = Object::Kind::loose_map) {
  if (json.is_string()) return json.get<std::string>();
  if (json.is_boolean()) return Value(json.get<bool>());
  if (json.is_number_integer()) return Value(json.get<int64_t>());
  if (json.is_number()) return Value(json.get<double>());
  if (json.is_array()) {
    templates::List list;
    for (const Json& item : json) list.push_back(template_value(item));
    return Value(std::move(list));
  }
  if (!json.is_object()) return {};
  Object object{.kind = kind};
  for (const auto& [key, item] : json.items())
    object.members.emplace_back(key, template_value(item));
  return Value(std::move(object));
}

}  // namespace

Result<Format> Format::parse(std::string_view text) {
  const std::string unescaped =
      model::replace_all(model::replace_all(text, "\\t", "\t"), "\\n", "\n");
  Format made;
  SKEP_TRY_ASSIGN(made.template_,
                  templates::Template::parse(unescaped, templates::format_functions()));
  return made;
}

Result<std::string> Format::print(const Json& object) const {
  // The template runs in the user's own process, so the limits only have to end a runaway template.
  templates::Budget budget{.steps = 100'000'000, .output_bytes = 1024 * 1024 * 1024};
  return template_.print(template_value(object, Object::Kind::strict_map), budget);
}

std::string Format::header(const Json& column_names) const {
  return template_.outline([&](const std::string& field) {
    const std::string name = text_at(column_names, "/" + field);
    return name.empty() ? heading_of(field) : name;
  });
}

}  // namespace skep::cli
