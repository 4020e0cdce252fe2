// The data that a template reads: what JSON can hold, and Go's structs.
//
// A value is immutable. Copies share their lists and objects, so a template can pass a large
// document around at no cost. Values print as they do in Go: `[a b]`, `map[k:v]`, `{a b}`.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace skep::templates {

class Value;
struct Object;
using List = std::vector<Value>;

class Value {
 public:
  Value() = default;  // prints as "<no value>"
  Value(std::string text) : held_(std::move(text)) {}
  Value(const char* text) : held_(std::string(text)) {}
  explicit Value(bool flag) : held_(flag) {}
  explicit Value(int64_t integer) : held_(integer) {}
  explicit Value(double number) : held_(number) {}
  explicit Value(List list);
  explicit Value(Object object);

  // These return null if the Value has another type. The pointers are valid while the Value lives.
  const std::string* text() const { return std::get_if<std::string>(&held_); }
  const bool* flag() const { return std::get_if<bool>(&held_); }
  const int64_t* integer() const { return std::get_if<int64_t>(&held_); }
  const List* list() const;
  const Object* object() const;
  // The member called `name`. Null if it is missing, or if this value isn't an object.
  const Value* find(std::string_view name) const;

  bool is_none() const { return held_.index() == 0; }
  // The value as a double if it is an integer or a floating-point number; otherwise nullopt.
  std::optional<double> number() const;
  // The bytes of a text, the items of a list, the members of an object; otherwise 0.
  size_t size() const;
  // Whether a template condition treats this value as true. It doesn't if the value is missing,
  // `false`, 0, or an empty string, list or object.
  bool is_true() const;

  std::string shown() const;
  // The value as JSON, on one line and without spaces.
  std::string json() const;

 private:
  std::variant<std::monostate, bool, int64_t, double, std::string, std::shared_ptr<const List>,
               std::shared_ptr<const Object>>
      held_;
};

struct Object {
  // Decides what a template gets when it looks up a member that doesn't exist.
  enum class Kind : uint8_t {
    record,      // like Go's struct: a missing member is an error
    strict_map,  // a missing key is an error in `.Name`, and "" for `index`
    loose_map,   // a missing key gives "<no value>"
  };
  Kind kind = Kind::record;
  std::vector<std::pair<std::string, Value>> members;  // in the order in which they print
};

}  // namespace skep::templates
