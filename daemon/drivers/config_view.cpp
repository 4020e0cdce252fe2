// Hides the secrets in a plugin's configuration, by walking it together with its schema.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/drivers/config_view.hpp"

#include <nlohmann/json.hpp>

#include "sdk/os/json.hpp"

namespace skep::drivers {
namespace {

using json = nlohmann::json;

constexpr int kDepthMax = 32;        // for references and nesting; deeper values are hidden
constexpr int kVisitsMax = 100'000;  // schema references can double the visits at each level

class Redactor {
 public:
  explicit Redactor(const json& root) : root_(root) {}

  void hide(json& value, const json& schema, int depth) {
    if (visits_ == kVisitsMax) return;
    ++visits_;
    if (!schema.is_object()) return;
    const auto secret = schema.find("secret");
    if (depth > kDepthMax || (secret != schema.end() && *secret == true)) {
      value = "(hidden)";
      return;
    }
    if (const json* target = referred(schema)) hide(value, *target, depth + 1);
    for (const char* choice : {"allOf", "anyOf", "oneOf"}) {
      const auto found = schema.find(choice);
      if (found == schema.end() || !found->is_array()) continue;
      for (const json& one : *found) hide(value, one, depth + 1);
    }
    for (const char* branch : {"if", "then", "else", "not"}) {
      if (const auto found = schema.find(branch); found != schema.end()) {
        hide(value, *found, depth + 1);
      }
    }
    const auto dependent = schema.find("dependencies");
    if (dependent != schema.end() && dependent->is_object()) {
      for (const json& one : *dependent) hide(value, one, depth + 1);
    }
    if (value.is_object()) hide_fields(value, schema, depth);
    if (value.is_array()) hide_items(value, schema, depth);
  }

  // Whether the walk of the schema stopped at kVisitsMax, so that some secrets may not be hidden.
  bool gave_up() const { return visits_ == kVisitsMax; }

 private:
  const json* referred(const json& schema) const {
    const auto found = schema.find("$ref");
    if (found == schema.end() || !found->is_string()) return nullptr;
    const std::string text = found->get<std::string>();
    if (!text.starts_with("#")) return nullptr;
    try {
      const json::json_pointer pointer(text.substr(1));
      return root_.contains(pointer) ? &root_.at(pointer) : nullptr;
    } catch (const json::exception&) {
      return nullptr;  // bad pointer: schema already rejected, or has no effect
    }
  }

  void hide_fields(json& value, const json& schema, int depth) {
    const auto properties = schema.find("properties");
    const auto patterns = schema.find("patternProperties");
    const auto others = schema.find("additionalProperties");
    for (auto& [name, field] : value.items()) {
      if (properties != schema.end() && properties->contains(name)) {
        hide(field, properties->at(name), depth + 1);
      } else if (others != schema.end()) {
        hide(field, *others, depth + 1);
      }
      if (patterns == schema.end() || !patterns->is_object()) continue;
      for (const json& pattern : *patterns) hide(field, pattern, depth + 1);
    }
  }

  void hide_items(json& value, const json& schema, int depth) {
    for (const char* what : {"items", "additionalItems", "contains"}) {
      const auto items = schema.find(what);
      if (items == schema.end()) continue;
      // JSON Schema describes an array's items by one schema, or by a list with a schema per
      // position. Apply every listed schema to every item: what is secret in one is hidden in all.
      for (json& item : value) {
        if (!items->is_array()) hide(item, *items, depth + 1);
        if (!items->is_array()) continue;
        for (const json& place : *items) hide(item, place, depth + 1);
      }
    }
  }

  const json& root_;
  int visits_ = 0;
};

}  // namespace

std::string shown_config(const std::string& config, const std::string& schema) {
  json shown = parse_json(config);
  if (shown.is_discarded()) return "{}";
  const json described = parse_json(schema);
  Redactor redactor(described);
  redactor.hide(shown, described, 0);
  if (redactor.gave_up() || !json_excess(schema, {}).empty()) shown = "(hidden)";
  return shown.dump(-1, ' ', false, json::error_handler_t::replace);
}

std::string shown_config(const std::string& config, const DriverFacts& facts) {
  return facts.known ? shown_config(config, facts.config_schema) : "null";
}

}  // namespace skep::drivers
