// Parsing and printing of JSON documents, and small responses that belong to no resource.
// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <array>

#include "daemon/api/docker_json/tables.hpp"

namespace skep::docker_json {
namespace {

// Deeper than any API object. Bounds recursion over client input.
constexpr int kDepthMax = 64;
// More than any API object has. Each new member is compared with all earlier ones.
constexpr size_t kMembersMax = 4096;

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

Result<Json> parse_document(std::string_view text) {
  bool too_deep = false;
  bool too_wide = false;
  std::array<size_t, kDepthMax + 2> members = {};  // of the open object at each depth, so far
  const Json::parser_callback_t watch = [&](int depth, Json::parse_event_t event, Json&) {
    too_deep = too_deep || depth > kDepthMax;
    if (too_deep || too_wide) return false;
    const auto at = static_cast<size_t>(depth);
    if (event == Json::parse_event_t::object_start) members[at + 1] = 0;
    if (event == Json::parse_event_t::key) too_wide = ++members[at] > kMembersMax;
    return !too_wide;
  };
  if (text.empty()) return fail(ErrorKind::invalid, "the body is empty, expected JSON");
  Json json = Json::parse(text, watch, false);
  if (too_deep) return fail(ErrorKind::invalid, "the JSON is nested too deeply");
  if (too_wide) {
    return fail(ErrorKind::invalid,
                "an object of the JSON has more than " + std::to_string(kMembersMax) + " members");
  }
  if (json.is_discarded()) return fail(ErrorKind::invalid, "the body is not valid JSON");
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
