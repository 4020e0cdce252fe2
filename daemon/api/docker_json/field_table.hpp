// Field tables, which map a C++ struct to a JSON object for both parsing and printing. A table has
// one row (a Field) per JSON key:
//
//   SKEP_TABLE(model::Platform) = {
//       {"Architecture", SKEP_AT(architecture)},
//       {"OS", SKEP_AT(os), Show::if_not_empty},
//   };
//
// SKEP_AT names a member of the struct. A member of type T is converted by Codec<T>. Field also has
// constructors for nested objects, for print-only keys, and for keys with custom functions.
//
// Parsing ignores the case of keys, and leaves a member unchanged if its key is absent or null.
// This header is internal to this folder, and the only one here that includes the JSON library.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <concepts>
#include <cstdint>
#include <initializer_list>
#include <limits>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "core/base/ids.hpp"
#include "core/base/result.hpp"
#include "core/base/time.hpp"
#include "core/base/time_text.hpp"
#include "daemon/api/docker_json/same_word.hpp"
#include "sdk/os/json.hpp"

namespace skep::docker_json {

// --- printing
//
// Writer prints JSON straight into a string. Building a JSON tree first takes several times as
// long, which is too slow for a list of thousands of objects.
//
// To omit an empty field, Writer prints it and then erases the text, so that no type needs a test
// for emptiness. Writer::as_given() prints selected fields exactly as the client sent them.

// When a field is printed. Empty values are null, false, 0, "", [] and {}.
enum class Show : uint8_t { always, if_not_empty, if_not_null };

template <class V>
struct Codec;

// Builds JSON text. Each `value` parameter is either a function that prints a value, or an object
// whose type has a Codec.
class Writer {
 public:
  std::string text;  // what has been printed

  // Appends `json`, which must be valid, unchanged.
  void raw(std::string_view json) { text += json; }
  // Prints a quoted string, with invalid UTF-8 replaced.
  void string(std::string_view bytes);

  template <class V>
  void print(const V& value) {
    if constexpr (std::invocable<V>) {
      value();
    } else {
      Codec<V>::print(value, *this);
    }
  }

  // Prints an object. The given function prints its fields, by calling field().
  template <std::invocable Members>
  void object(const Members& members) {
    text += '{';
    members();
    text += '}';
  }
  // Prints one field of an object. The field is left out if `value` prints nothing.
  template <class V>
  void field(std::string_view key, const V& value, Show show = Show::always) {
    const size_t start = text.size();
    print_key(key);
    const size_t value_start = text.size();
    const Place outer = enter(key);
    const std::string* given = given_here();
    if (!given) print(value);
    if (given && *given != "null") raw(*given);
    leave(outer);
    if (!is_shown(value_start, given ? Show::always : show)) text.resize(start);
  }
  // Prints a field whose value is an object.
  template <std::invocable Members>
  void object(std::string_view key, const Members& members) {
    field(key, [&] { object(members); });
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

  // Fields to print exactly as the client sent them. Maps a field's JSON pointer, such as
  // "/UpdateConfig/Delay", to its value as JSON text. The text "null" omits the field.
  using Given = std::map<std::string, std::string>;
  // Prints `value`, with the fields in `given` overriding its own. Calls can't be nested.
  template <class V>
  void as_given(const Given& given, const V& value) {
    if (!given.empty()) given_ = &given;
    print(value);
    given_ = nullptr;
  }
  // Whether as_given() may override a field of the object that is being printed.
  bool has_given() const { return given_ != nullptr; }

 private:
  struct Place {
    const Given* given;
    size_t pointer_size;
  };

  // Prints `"key":`, after a comma unless it is the first key of its object.
  void print_key(std::string_view key);
  // Descends into the field or list element `name`. Returns the previous position, for leave().
  Place enter(std::string_view name);
  void leave(const Place& outer);
  const std::string* given_here() const;
  // Whether to keep the value just printed, from offset `start` of `text` to its end. Depending on
  // `show`, null or empty values are omitted.
  bool is_shown(size_t start, Show show) const;

  const Given* given_ = nullptr;  // null if no given field is at or below this place
  std::string pointer_;           // JSON pointer to this place; valid while given_ is set
};

// --- tables

// A JSON value whose objects keep their fields in insertion order.
using Json = nlohmann::ordered_json;

// The current position in the document, for error messages. Lives on the parser's stack.
struct Path {
  const Path* parent = nullptr;
  std::string_view name;
  // If set, note_given() collects here the fields under this JSON path that the client sent with an
  // empty value, so that responses can show them as they were sent.
  std::map<std::string, std::string>* given = nullptr;

  std::string text() const {
    if (!parent || parent->text().empty()) return std::string(name);
    return name.starts_with('[') ? parent->text() + std::string(name)
                                 : parent->text() + "." + std::string(name);
  }
};

inline tl::unexpected<Error> wrong_value(const Path& path, std::string_view why) {
  const std::string where = path.text();
  return fail(ErrorKind::invalid, (where.empty() ? "body" : where) + ": " + std::string(why));
}

inline tl::unexpected<Error> wrong_type(const Path& path, std::string_view wanted,
                                        const Json& got) {
  return wrong_value(path, "expected " + std::string(wanted) + ", got " + got.type_name());
}

// The default way to convert a struct member to and from JSON: with the Codec of the member's type.
// A custom converter derives from this struct, and replaces parse(), print() or both.
struct ByType {
  template <class V>
  static Status parse(const Json& json, V& out, const Path& path) {
    return Codec<V>::parse(json, out, path);
  }
  static void print(const auto& value, Writer& out) { out.print(value); }
};

// Tells a Field which struct member its JSON key maps to. `Get` is a lambda that returns the
// member. `As` is a type whose static functions parse() and print() convert the member from and to
// JSON.
template <class As, class Get>
struct Member {
  constexpr Member(As, Get) {}
};
// These macros name the struct member that a JSON key maps to, as in {"State",
// SKEP_AT(node.status.state)}. As the example shows, the member may be nested. SKEP_AT converts it
// with the Codec of its type, and SKEP_AS with the converter `As`.
#define SKEP_AS(As, member) \
  Member(                   \
      As(), [](auto& whole) -> auto& { return whole.member; })
#define SKEP_AT(member) SKEP_AS(ByType, member)

// Whether the Writer would erase `value` again under `rule`, which isn't Show::always. It may answer
// false if in doubt. Most fields of a spec are empty, so this shortcut speeds up long lists.
template <class V>
bool is_plainly_omitted(const V& value, Show rule) {
  if constexpr (requires { value.has_value(); }) return !value.has_value();
  if constexpr (requires { value.begin(); }) return rule == Show::if_not_empty && value.empty();
  if constexpr (std::is_integral_v<V>) return rule == Show::if_not_empty && !value;
  return false;
}

template <class T>
struct Field;
template <class T>
using Rows = std::initializer_list<Field<T>>;

// One row of the field table of the struct T: a JSON key, and how to parse and print its value.
template <class T>
struct Field {
  using Parse = Status (*)(const Json& value, T& object, const Path& path);
  using Print = void (*)(const T& object, Writer& out);

  // A key that maps to a member of T.
  template <class As, class Get>
  constexpr Field(std::string_view name, Member<As, Get>, Show when = Show::always)
      : key(name), show(when) {
    parse = [](const Json& json, T& object, const Path& path) -> Status {
      return As::parse(json, Get()(object), path);
    };
    print = [](const T& object, Writer& out) { As::print(Get()(object), out); };
    if (std::is_same_v<As, ByType> && when != Show::always)
      is_omitted = [](const T& object, Show rule) {
        return is_plainly_omitted(Get()(object), rule);
      };
  }
  // A key whose value is a nested JSON object. `rows` maps that object's keys to members of T.
  constexpr Field(std::string_view name, const Rows<T>* rows, Show when = Show::always)
      : key(name), show(when), group(rows) {}
  // A key that is printed for clients, and ignored when parsing.
  constexpr Field(std::string_view name, Print printer, Show when = Show::always)
      : key(name), show(when), print(printer) {}
  // A key with its own functions to parse and print it.
  constexpr Field(std::string_view name, Parse parser, Print printer = nullptr,
                  Show when = Show::always)
      : key(name), show(when), parse(parser), print(printer) {}

  std::string_view key;
  Show show;
  Parse parse = nullptr;
  Print print = nullptr;
  bool (*is_omitted)(const T& object, Show rule) = nullptr;  // optional: see is_plainly_omitted()
  const Rows<T>* group = nullptr;
};

template <class T>
struct Table {
  static const Rows<T> kRows;
};
// Declares the field table of the struct `Type`: the list of its JSON keys, with how to parse and
// print each. To define the table, write SKEP_TABLE(Type) = {...}.
#define SKEP_TABLE(Type) \
  template <>            \
  const Rows<Type> Table<Type>::kRows

// Whether Docker ignores the case of an enum's names.
enum class Case : uint8_t { exact, any };

// The names of an enum's values. Specialisations have kCase, and pairs of value and name in kNames.
template <class E>
struct Names;
#define SKEP_NAMES(Enum, letter_case, ...)                                    \
  template <>                                                                 \
  struct Names<Enum> {                                                        \
    using E = Enum;                                                           \
    static constexpr Case kCase = letter_case;                                \
    static constexpr std::pair<E, std::string_view> kNames[] = {__VA_ARGS__}; \
  }

// True for null, false, 0, "", [], {} and objects containing only those. Go clients send these for
// "not set".
inline bool is_empty_value(const Json& value) {
  switch (value.type()) {
    case Json::value_t::null:
      return true;
    case Json::value_t::boolean:
      return !value.get<bool>();
    case Json::value_t::number_integer:
    case Json::value_t::number_unsigned:
    case Json::value_t::number_float:
      return value == 0;
    case Json::value_t::string:
      return value.get_ref<const std::string&>().empty();
    case Json::value_t::array:
      return value.empty();
    case Json::value_t::object:
      for (const auto& item : value.items()) {
        if (!is_empty_value(item.value())) return false;
      }
      return true;
    case Json::value_t::binary:
    case Json::value_t::discarded:
      return false;
  }
  return false;
}

// Finds a field by case-insensitive name; the last match wins. Returns nullptr if it is absent or
// null, or if `json` isn't an object.
//
// Docker parses requests with Go's encoding/json, which matches names this way, and clients rely on
// it: docker-py sends {"Mode": {"replicated": ...}}. So every API-defined field is looked up here.
// Map keys (labels, options, sysctls) are user data and are left unchanged.
const Json* find_field(const Json& json, std::string_view name);
// Like find_field(), for a dotted path such as "CAConfig.ExternalCAs".
const Json* find_path(const Json& json, std::string_view path);

// True for null, false, 0, "", [] and {}: the values that Show::if_not_empty omits. Unlike with
// is_empty_value(), an object that has only empty values, such as {"label": ""}, doesn't count.
inline bool is_blank(const Json& value) {
  return value.is_structured() ? value.empty() : is_empty_value(value);
}

// Records that the client sent the empty `value` at `path`, so that it can be printed back.
void note_given(const Path& path, const Json& value);

template <class T>
Status parse_fields(const Json& json, T& object, const Path& path,
                    Rows<T> fields = Table<T>::kRows) {
  if (!json.is_object()) return wrong_type(path, "an object", json);
  for (const Field<T>& field : fields) {
    const Json* found = field.parse || field.group ? find_field(json, field.key) : nullptr;
    if (!found) continue;
    const Path inner{&path, field.key};
    SKEP_TRY(field.group ? parse_fields(*found, object, inner, *field.group)
                         : field.parse(*found, object, inner));
    if (field.show == Show::if_not_empty && is_blank(*found)) note_given(inner, *found);
  }
  return {};
}

template <class T>
void print_fields(const T& object, Rows<T> fields, Writer& out) {
  out.object([&] {
    for (const Field<T>& field : fields) {
      if (field.is_omitted && !out.has_given() && field.is_omitted(object, field.show)) continue;
      // Call out.field() even for a field that has no print function. The client may have sent a
      // value for this key, which the Writer then prints back (see Writer::as_given()).
      const auto value = [&] {
        if (field.print) return field.print(object, out);
        if (field.group) print_fields(object, *field.group, out);
      };
      out.field(field.key, value, field.show);
    }
  });
}

// Converts a T to and from JSON. This primary template handles structs, whose JSON fields are
// listed in Table<T>::kRows.
template <class T>
struct Codec {
  static Status parse(const Json& json, T& out, const Path& path) {
    return parse_fields(json, out, path);
  }
  static void print(const T& value, Writer& out) { print_fields(value, Table<T>::kRows, out); }
};

template <>
struct Codec<std::string> {
  static Status parse(const Json& json, std::string& out, const Path& path) {
    if (!json.is_string()) return wrong_type(path, "a string", json);
    out = json.get_ref<const std::string&>();
    return {};
  }
  static void print(const std::string& value, Writer& out) { out.string(value); }
};

template <>
struct Codec<bool> {
  static Status parse(const Json& json, bool& out, const Path& path) {
    if (!json.is_boolean()) return wrong_type(path, "a boolean", json);
    out = json.get<bool>();
    return {};
  }
  static void print(bool value, Writer& out) { out.raw(value ? "true" : "false"); }
};

template <class N>
requires(std::is_integral_v<N> && !std::is_same_v<N, bool>) struct Codec<N> {
  static Status parse(const Json& json, N& out, const Path& path) {
    if (!json.is_number_integer()) return wrong_type(path, "an integer", json);
    const bool fits = json.is_number_unsigned() ? std::in_range<N>(json.get<uint64_t>())
                                                : std::in_range<N>(json.get<int64_t>());
    if (!fits) return wrong_value(path, json.dump() + " is out of range");
    out = json.get<N>();
    return {};
  }
  static void print(N value, Writer& out) { out.raw(std::to_string(value)); }
};

template <>
struct Codec<double> {
  static Status parse(const Json& json, double& out, const Path& path) {
    if (!json.is_number()) return wrong_type(path, "a number", json);
    out = json.get<double>();
    return {};
  }
  // As in Docker, a whole number is printed without a fraction.
  static void print(double value, Writer& out) {
    const auto whole = static_cast<int64_t>(value);
    out.raw(value == static_cast<double>(whole) ? std::to_string(whole) : Json(value).dump());
  }
};

template <>
struct Codec<model::Nanoseconds> {
  static Status parse(const Json& json, model::Nanoseconds& out, const Path& path) {
    int64_t count = 0;
    SKEP_TRY(Codec<int64_t>::parse(json, count, path));
    out = model::Nanoseconds(count);
    return {};
  }
  static void print(model::Nanoseconds value, Writer& out) { out.print(value.count()); }
};

template <>
struct Codec<model::WallTime> {
  static Status parse(const Json& json, model::WallTime& out, const Path& path) {
    if (!json.is_string()) return wrong_type(path, "a time", json);
    const auto time = model::parse_time(json.get_ref<const std::string&>());
    if (!time) return wrong_value(path, "not an RFC 3339 time");
    out = *time;
    return {};
  }
  static void print(model::WallTime value, Writer& out) { out.string(model::time_text(value)); }
};

template <class Tag>
struct Codec<model::Id<Tag>> {
  static Status parse(const Json& json, model::Id<Tag>& out, const Path& path) {
    std::string text;
    SKEP_TRY(Codec<std::string>::parse(json, text, path));
    if (text.empty()) {
      out = {};
      return {};
    }
    const auto id = model::Id<Tag>::parse(text);
    if (!id) return wrong_value(path, "not an id");
    out = *id;
    return {};
  }
  static void print(const model::Id<Tag>& value, Writer& out) {
    out.string(value.none() ? "" : value.str());
  }
};

template <class E>
requires std::is_enum_v<E>
struct Codec<E> {
  // An empty string leaves the value unchanged. Go clients send it for "not set".
  static Status parse(const Json& json, E& out, const Path& path) {
    std::string text;
    SKEP_TRY(Codec<std::string>::parse(json, text, path));
    if (text.empty()) return {};
    std::string expected;
    for (const auto& [value, word] : Names<E>::kNames) {
      if (word == text || (Names<E>::kCase == Case::any && same_word(word, text))) {
        out = value;
        return {};
      }
      expected += (expected.empty() ? "" : ", ") + std::string(word);
    }
    return wrong_value(path, "unknown value '" + text + "', expected one of " + expected);
  }
  static void print(E value, Writer& out) {
    for (const auto& [candidate, word] : Names<E>::kNames) {
      if (candidate == value) return out.string(word);
    }
    out.string("");
  }
};

template <class V>
struct Codec<std::optional<V>> {
  static Status parse(const Json& json, std::optional<V>& out, const Path& path) {
    V value{};
    SKEP_TRY(Codec<V>::parse(json, value, path));
    out = std::move(value);
    return {};
  }
  static void print(const std::optional<V>& value, Writer& out) {
    value ? out.print(*value) : out.raw("null");
  }
};

template <class V>
struct Codec<std::vector<V>> {
  static Status parse(const Json& json, std::vector<V>& out, const Path& path) {
    if (!json.is_array()) return wrong_type(path, "a list", json);
    out.clear();
    out.reserve(json.size());
    for (size_t i = 0; i < json.size(); ++i) {
      const std::string index = "[" + std::to_string(i) + "]";
      const Path inner{&path, index};
      V value{};  // null also means the zero value, as in Go
      if (!json[i].is_null()) SKEP_TRY(Codec<V>::parse(json[i], value, inner));
      out.push_back(std::move(value));
    }
    return {};
  }
  static void print(const std::vector<V>& values, Writer& out) {
    out.list(values, [&](const V& value) { out.print(value); });
  }
};

template <class V>
struct Codec<std::map<std::string, V>> {
  static Status parse(const Json& json, std::map<std::string, V>& out, const Path& path) {
    if (!json.is_object()) return wrong_type(path, "an object", json);
    out.clear();
    for (const auto& item : json.items()) {
      const Path inner{&path, item.key()};
      V value{};
      if (!item.value().is_null()) SKEP_TRY(Codec<V>::parse(item.value(), value, inner));
      out.emplace(item.key(), std::move(value));
    }
    return {};
  }
  static void print(const std::map<std::string, V>& values, Writer& out) {
    out.object([&] {
      for (const auto& [key, value] : values) out.field(key, value);
    });
  }
};

// As parse_json(), but sorts a large document's fields by name: keeping their order is too slow.
Json parse_in_linear_time(std::string_view text, const JsonBounds& bounds = {});
// Parses untrusted text. Malformed or too deeply nested input is `invalid`.
Result<Json> parse_document(std::string_view text);
// Serializes `json`. Invalid UTF-8, as a log message or a container's environment may contain, is
// replaced instead of causing an exception.
std::string document_text(const Json& json);

// Parses one field of `object`, whose path is `path`. If the field is absent, `out` is unchanged.
template <class V>
Status parse_field(const Json& object, std::string_view key, V& out, const Path& path = {}) {
  const Json* given = find_field(object, key);
  return given ? Codec<V>::parse(*given, out, Path{&path, key}) : Status();
}

template <class T>
Result<T> parse_body(const Json& json) {
  T value{};
  SKEP_TRY(Codec<T>::parse(json, value, Path{}));
  return value;
}

template <class T>
Result<T> parse_value(std::string_view text) {
  SKEP_TRY_ASSIGN(const Json json, parse_document(text));
  return parse_body<T>(json);
}

template <class T>
std::string value_text(const T& value) {
  Writer out;
  out.text.reserve(1024);  // enough for most objects
  out.print(value);
  return std::move(out.text);
}

}  // namespace skep::docker_json
