// Reads typed values from JSON by path, and formats JSON.
// SPDX-License-Identifier: Apache-2.0
#include "cli/json.hpp"

#include <nlohmann/json.hpp>

namespace skep::cli {

std::string text_at(const Json& in, std::string_view path) {
  const Json& value = value_at(in, path);
  return value.is_string() ? value.get<std::string>() : std::string();
}

int64_t integer_at(const Json& in, std::string_view path) {
  const Json& value = value_at(in, path);
  return value.is_number() ? value.get<int64_t>() : 0;
}

bool flag_at(const Json& in, std::string_view path) {
  const Json& value = value_at(in, path);
  return value.is_boolean() && value.get<bool>();
}

const Json& array_at(const Json& in, std::string_view path) {
  static const Json kEmpty = Json::array();
  const Json& value = value_at(in, path);
  return value.is_array() ? value : kEmpty;
}

std::string compact(const Json& value) {
  return value.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string indented(const Json& value) {
  return value.dump(4, ' ', false, Json::error_handler_t::replace);
}

std::optional<std::string> condition_text(const Json& task, model::ConditionKind kind) {
  const Json& text = value_at(task, "/Conditions/" + std::string(model::condition_name(kind)));
  if (!text.is_string()) return std::nullopt;
  return text.get<std::string>();
}

}  // namespace skep::cli
