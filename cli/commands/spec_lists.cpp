// Applies -add and -rm options to a spec's lists and maps, and splits values such as "k=v,k=v".
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/spec_lists.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"

namespace skep::cli {

Status check_label(const std::string& label) {
  const std::string name = label.substr(0, label.find('='));
  if (name.empty()) return fail(ErrorKind::invalid, "invalid label '" + label + "': empty name");
  if (name.find_first_of(" \t\n") == std::string::npos) return {};
  return fail(ErrorKind::invalid, "label '" + name + "' contains whitespaces");
}

void add_pairs(Json& object, const Strings& pairs) {
  if (!object.is_object()) object = Json::object();
  for (const std::string& pair : pairs) {
    const size_t equals = std::min(pair.find('='), pair.size());
    object[pair.substr(0, equals)] = equals < pair.size() ? pair.substr(equals + 1) : "";
  }
}

void change_list(Json& list, const Strings& remove, const std::vector<Json>& add,
                 const NameOf& name_of) {
  const auto is_added = [&](const std::string& name) {
    return std::ranges::any_of(add, [&](const Json& one) { return name_of(one) == name; });
  };
  Json items = Json::array();
  for (const Json& item : array_at(list, "")) {
    const std::string name = name_of(item);
    if (std::ranges::find(remove, name) == remove.end() || is_added(name)) items.push_back(item);
  }
  for (const Json& one : add) {
    const auto same = std::ranges::find_if(
        items, [&](const Json& item) { return name_of(item) == name_of(one); });
    if (same == items.end()) {
      items.push_back(one);
    } else {
      *same = one;
    }
  }
  list = std::move(items);
}

Result<std::vector<std::string>> fields_of(const std::string& text) {
  std::vector<std::string> fields(1);
  bool quoted = false;
  bool begun = false;  // whether the current field has a character yet, even just a quote
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    std::string& field = fields.back();
    const bool last = i + 1 == text.size();
    if (quoted && c == '"' && !last && text[i + 1] == '"') {
      field += '"';
      ++i;
    } else if (c == '"' && ((quoted && (last || text[i + 1] == ',')) || (!quoted && !begun))) {
      quoted = !quoted;
    } else if (c == '"') {
      return fail(ErrorKind::invalid,
                  "there is a quote in the middle of a field in '" + text + "'");
    } else if (c == ',' && !quoted) {
      fields.emplace_back();
      begun = false;
      continue;
    } else {
      field += c;
    }
    begun = true;
  }
  if (quoted) return fail(ErrorKind::invalid, "a quote is not closed in '" + text + "'");
  return fields;
}

Result<std::vector<OptionPair>> pairs_of(const std::string& text) {
  SKEP_TRY_ASSIGN(const std::vector<std::string> fields, fields_of(text));
  std::vector<OptionPair> pairs;
  for (const std::string& field : fields) {
    const size_t equals = field.find('=');
    if (equals == std::string::npos) return fail(ErrorKind::invalid, "invalid field: " + field);
    pairs.push_back({model::lower_case(field.substr(0, equals)), field.substr(equals + 1)});
  }
  return pairs;
}

}  // namespace skep::cli
