// Prints JSON straight into a string. Building a tree first takes several times as long, which a
// list of thousands of objects can't afford.
//
// A member that turns out to be blank is taken back after it was printed, so no type needs a test
// for emptiness. Inside as_given(), members appear as the client sent them (as_given.cpp).
//
// Internal to this folder.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <concepts>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

namespace skep::docker_json {

// When a member is printed. Empty values are null, false, 0, "", [] and {}.
enum class Show : uint8_t { always, if_not_empty, if_not_null };

template <class V>
struct Codec;

// Wherever it takes a `value`, that is either a function that prints one, or of a type with a
// Codec.
class Writer {
 public:
  std::string text;  // what has been printed

  // `json` must be valid.
  void raw(std::string_view json) { text += json; }
  // Replaces invalid UTF-8.
  void string(std::string_view bytes);

  template <class V>
  void print(const V& value) {
    if constexpr (std::invocable<V>) {
      value();
    } else {
      Codec<V>::print(value, *this);
    }
  }

  // `members` calls member().
  template <std::invocable Members>
  void object(const Members& members) {
    text += '{';
    members();
    text += '}';
  }
  // A member for which nothing is printed is left out.
  template <class V>
  void member(std::string_view key, const V& value, Show show = Show::always) {
    const size_t start = text.size();
    const Place outer = enter(key);
    const std::string* given = given_here();
    if (!given) print(value);
    if (given && *given != "null") raw(*given);
    leave(outer);
    if (!is_shown(start, given ? Show::always : show)) return text.resize(start);
    insert_key(start, key);
  }
  // A member that is an object.
  template <std::invocable Members>
  void object(std::string_view key, const Members& members) {
    member(key, [&] { object(members); });
  }

  // Prints a list, by calling print_one(element) for each of `elements`.
  template <class Elements, class PrintOne>
  void list(const Elements& elements, const PrintOne& print_one) {
    text += '[';
    size_t index = 0;
    for (const auto& element : elements) {
      if (text.back() != '[') text += ',';
      const Place outer = enter(std::to_string(index++));
      print_one(element);
      leave(outer);
    }
    text += ']';
  }

  // JSON texts by JSON pointer. "null" means that the member is left out.
  using Given = std::map<std::string, std::string>;
  // Prints `value`, with the members that `given` names in place of its own. Can't be nested.
  template <class V>
  void as_given(const Given& given, const V& value) {
    given_ = &given;
    print(value);
    given_ = nullptr;
  }

 private:
  struct Place {
    const Given* given;
    size_t pointer_size;
  };

  // Puts `key` before the value printed from `start` on. Most members are blank and never need their key.
  void insert_key(size_t start, std::string_view key);
  // Moves to a member or an element. Returns the place that leave() goes back to.
  Place enter(std::string_view name);
  void leave(const Place& outer);
  const std::string* given_here() const;
  // Whether the value printed from `start` on is to be kept.
  bool is_shown(size_t start, Show show) const;

  const Given* given_ = nullptr;  // null if it has nothing at or below this place
  std::string pointer_;           // to this place; kept only while given_ is set
};

}  // namespace skep::docker_json
