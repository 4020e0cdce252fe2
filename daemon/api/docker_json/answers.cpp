// Parsing and printing of JSON documents, and small responses that belong to no resource.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>

#include "daemon/api/docker_json/tables.hpp"
#include "sdk/os/json.hpp"

namespace skep::docker_json {
namespace {

// A deploy has ten levels, and a service with all its ports 25 000 values. These bounds are tight,
// because most bodies are parsed on the event loop, and each value may become a large struct.
constexpr JsonBounds kBodyBounds{.depth = 16, .values = 100'000, .members = 4096};

}  // namespace

const Json* find_member(const Json& json, std::string_view name) {
  if (!json.is_object()) return nullptr;
  const Json* last = nullptr;
  for (const auto& [key, value] : json.get_ref<const Json::object_t&>()) {
    if (same_word(key, name)) last = &value;
  }
  return last && !last->is_null() ? last : nullptr;
}

const Json* find_path(const Json& json, std::string_view path) {
  const size_t dot = path.find('.');
  const Json* found = find_member(json, path.substr(0, dot));
  if (!found || dot == std::string_view::npos) return found;
  return find_path(*found, path.substr(dot + 1));
}

// To keep the order, the parser compares each name with all earlier ones, and copies their values.
Json parse_in_linear_time(std::string_view text, const JsonBounds& bounds) {
  constexpr size_t kOrderedBytesMax = 16 << 10;
  if (text.size() <= kOrderedBytesMax) return parse_json<Json>(text, bounds);
  const nlohmann::json sorted = parse_json(text, bounds);
  return sorted.is_discarded() ? Json(Json::value_t::discarded) : Json(sorted);
}

Result<Json> parse_document(std::string_view text) {
  if (text.empty()) return fail(ErrorKind::invalid, "the body is empty, expected JSON");
  Json json = parse_in_linear_time(text, kBodyBounds);
  if (json.is_discarded())
    return fail(ErrorKind::invalid, "the body " + why_discarded(text, kBodyBounds));
  return json;
}

std::string document_text(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string error_to_json(std::string_view message) {
  return document_text(Json{{"message", std::string(message)}});
}

std::string created_to_json(std::string_view id) {
  return document_text(Json{{"ID", std::string(id)}});
}

std::string text_to_json(std::string_view text) {
  return document_text(Json(std::string(text)));
}

}  // namespace skep::docker_json
