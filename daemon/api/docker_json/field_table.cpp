// The non-template parts of field_table.hpp: parsing a JSON document within size limits, finding
// its fields, and the JSON Writer. Also prints small generic responses, such as an error's body.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/docker_json/field_table.hpp"

#include <algorithm>
#include <utility>

#include "daemon/api/docker_json/docker_json.hpp"
#include "daemon/api/docker_json/tables.hpp"
#include "sdk/os/json.hpp"

namespace skep::docker_json {
namespace {

// Limits on a request's JSON. A stack deploy nests ten levels deep, and a service with the maximum
// number of ports has 25 000 values. The limits aren't much higher, because most bodies are parsed
// on the event loop, and each value may become a large struct.
constexpr JsonBounds kBodyBounds{.depth = 16, .values = 100'000, .members = 4096};

}  // namespace

const Json* find_field(const Json& json, std::string_view name) {
  if (!json.is_object()) return nullptr;
  const Json* last = nullptr;
  for (const auto& [key, value] : json.get_ref<const Json::object_t&>()) {
    if (same_word(key, name)) last = &value;
  }
  return last && !last->is_null() ? last : nullptr;
}

const Json* find_path(const Json& json, std::string_view path) {
  const size_t dot = path.find('.');
  const Json* found = find_field(json, path.substr(0, dot));
  if (!found || dot == std::string_view::npos) return found;
  return find_path(*found, path.substr(dot + 1));
}

// The parser that keeps the order of fields takes quadratic time, because it compares each name
// with all earlier names. So it is used only for small documents.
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

std::string error_to_json(const Error& error) {
  Json json{{"message", error.message}};
  if (error.reason != ErrorReason::none) json["reason"] = reason_name(error.reason);
  return document_text(json);
}

std::string created_to_json(std::string_view id) {
  return document_text(Json{{"ID", std::string(id)}});
}

std::string text_to_json(std::string_view text) {
  return document_text(Json(std::string(text)));
}

// --- the Writer
//
// Strings that need no escaping, which are nearly all, are copied; the JSON library prints the
// rest.

void Writer::string(std::string_view bytes) {
  for (const char c : bytes) {
    if (c < ' ' || c > '~' || c == '"' || c == '\\') return raw(text_to_json(bytes));
  }
  text += '"';
  text += bytes;
  text += '"';
}

void Writer::print_key(std::string_view key) {
  if (text.back() != '{') text += ',';
  string(key);
  text += ':';
}

Writer::Place Writer::enter(std::string_view name) {
  const Place outer{given_, pointer_.size()};
  if (!given_) return outer;
  pointer_ += '/';
  pointer_ += name;
  const auto next = given_->lower_bound(pointer_);
  if (next == given_->end() || !next->first.starts_with(pointer_)) given_ = nullptr;
  return outer;
}

void Writer::leave(const Place& outer) {
  given_ = outer.given;
  if (given_) pointer_.resize(outer.pointer_size);
}

const std::string* Writer::given_here() const {
  if (!given_) return nullptr;
  const auto found = given_->find(pointer_);
  return found == given_->end() ? nullptr : &found->second;
}

bool Writer::is_shown(size_t start, Show show) const {
  const std::string_view value = std::string_view(text).substr(start);
  if (value.empty()) return false;
  if (show == Show::always) return true;
  if (value == "null") return false;
  return show == Show::if_not_null ||
         (value != "\"\"" && value != "[]" && value != "{}" && value != "0" && value != "false");
}

// --- fields as they were given
//
// Preserves the difference between a field that a client set to an empty value and an omitted one.
//
// Ansible and other tools compare what they sent with what they read back. A restart policy sent
// with "Window": 0 and returned without it looks changed, and is resent on every run. skep's
// structs don't distinguish 0 from absent. So the parser records in ServiceSpec::as_given the empty
// fields that printing would omit, by JSON pointer ("/UpdateConfig/Delay": "0"), and the Writer
// prints them again. The value "null" marks the opposite: a field that the client omitted, and
// whose default must not be printed. Pointers contain list indices, so code that reorders a list
// must update them.

void note_given(const Path& path, const Json& value) {
  std::string pointer;
  for (const Path* at = &path; at; at = at->parent) {
    if (at->given) {
      at->given->insert_or_assign(std::move(pointer), value.dump());
      return;
    }
    // A Path names a list element "[3]", but a JSON pointer needs just "3".
    std::string_view name = at->name;
    if (name.starts_with('[')) name = name.substr(1, name.size() - 2);
    pointer = "/" + std::string(name) + pointer;
  }
}

void reorder_mounts(model::ServiceSpec& spec, const std::vector<model::Mount>& wanted) {
  const std::vector<model::Mount> present = std::exchange(spec.task.container.mounts, wanted);
  const std::string prefix = "/TaskTemplate/ContainerSpec/Mounts/";
  std::map<std::string, std::string> moved;
  for (auto& [pointer, value] : std::exchange(spec.as_given, {})) {
    std::string place = pointer;
    size_t end = 0;
    if (pointer.starts_with(prefix)) {
      const size_t index = std::stoul(pointer.substr(prefix.size()), &end);
      const auto same = std::ranges::find(wanted, present.at(index).target, &model::Mount::target);
      place = prefix + std::to_string(same - wanted.begin()) + pointer.substr(prefix.size() + end);
    }
    moved.emplace(std::move(place), value);
  }
  spec.as_given = std::move(moved);
}

}  // namespace skep::docker_json
