// Template values: whether they count as true and how they print, as in Go, and their JSON form.
// SPDX-License-Identifier: Apache-2.0
#include "core/templates/value.hpp"

#include <array>
#include <charconv>
#include <cstdio>

namespace skep::templates {
namespace {

std::string json_string(std::string_view text) {
  constexpr std::string_view kPlain = "\"\\\b\f\n\r\t";
  constexpr std::string_view kEscaped = "\"\\bfnrt";
  std::string out = "\"";
  for (const char c : text) {
    if (const size_t known = kPlain.find(c); known != kPlain.npos) {
      out += {'\\', kEscaped[known]};
    } else if (static_cast<unsigned char>(c) < ' ') {
      std::array<char, 8> code{};
      std::snprintf(code.data(), code.size(), "\\u%04x", static_cast<unsigned char>(c));
      out += code.data();
    } else {
      out += c;
    }
  }
  return out + '"';
}

template <class Items, class Write>
std::string separated(const Items& items, char separator, Write write) {
  std::string out;
  for (const auto& item : items) out += write(item) + separator;
  if (!out.empty()) out.pop_back();
  return out;
}

}  // namespace

Value::Value(List list) : held_(std::make_shared<const List>(std::move(list))) {}
Value::Value(Object object) : held_(std::make_shared<const Object>(std::move(object))) {}

const List* Value::list() const {
  const auto* shared = std::get_if<std::shared_ptr<const List>>(&held_);
  return shared ? shared->get() : nullptr;
}

const Object* Value::object() const {
  const auto* shared = std::get_if<std::shared_ptr<const Object>>(&held_);
  return shared ? shared->get() : nullptr;
}

const Value* Value::find(std::string_view name) const {
  if (!object()) return nullptr;
  for (const auto& [key, member] : object()->members) {
    if (key == name) return &member;
  }
  return nullptr;
}

std::optional<double> Value::number() const {
  if (integer()) return static_cast<double>(*integer());
  if (const double* real = std::get_if<double>(&held_)) return *real;
  return std::nullopt;
}

size_t Value::size() const {
  if (text()) return text()->size();
  if (list()) return list()->size();
  return object() ? object()->members.size() : 0;
}

bool Value::is_true() const {
  return flag() ? *flag() : number().value_or(0) != 0 || size() != 0;
}

std::string Value::shown() const {
  if (text()) return *text();
  if (is_none()) return "<no value>";
  if (list()) return "[" + separated(*list(), ' ', [](const Value& v) { return v.shown(); }) + "]";
  if (!object()) return json();
  const bool is_record = object()->kind == Object::Kind::record;
  const std::string members = separated(object()->members, ' ', [&](const auto& member) {
    return (is_record ? "" : member.first + ":") + member.second.shown();
  });
  return is_record ? "{" + members + "}" : "map[" + members + "]";
}

std::string Value::json() const {
  if (text()) return json_string(*text());
  if (is_none()) return "null";
  if (flag()) return *flag() ? "true" : "false";
  if (integer()) return std::to_string(*integer());
  if (list()) return "[" + separated(*list(), ',', [](const Value& v) { return v.json(); }) + "]";
  if (object()) {
    const auto write = [](const auto& member) {
      return json_string(member.first) + ":" + member.second.json();
    };
    return "{" + separated(object()->members, ',', write) + "}";
  }
  std::array<char, 32> digits{};
  return {digits.data(),
          std::to_chars(digits.data(), digits.data() + digits.size(), *number()).ptr};
}

}  // namespace skep::templates
