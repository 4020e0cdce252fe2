// Implements the functions that templates can call. A function whose result can be much larger than
// its arguments has its own size limit, because the template's cost budget is checked only after
// the result has been built.
// SPDX-License-Identifier: Apache-2.0
#include "core/templates/functions.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <compare>
#include <memory>

namespace skep::templates {
namespace {

constexpr size_t kWidthMax = 1024;  // of printf and pad
constexpr size_t kPartsMax = 4096;  // of split
// The longest separator for `split`, whose search time is text length times separator length.
constexpr size_t kSeparatorBytesMax = 64;
constexpr size_t kJoinedBytesMax = 4 * 1024 * 1024;

tl::unexpected<Error> wrong_arguments(const std::string& what) {
  return fail(ErrorKind::invalid, "expected " + what);
}

// Wraps `function` with a check of its arguments. `types` has a letter for each: t for a string, n
// for a non-negative integer, and * for any value.
Function typed(std::string_view types, const char* usage, Function function) {
  return [=](const List& arguments) -> Result<Value> {
    const bool fits = std::ranges::equal(types, arguments, [](char type, const Value& value) {
      if (type == 'n') return value.integer() && *value.integer() >= 0;
      return type == '*' || value.text();
    });
    if (!fits) return wrong_arguments(usage);
    return function(arguments);
  };
}

Function of_value(Value (*function)(const Value&)) {
  return typed("*", "one argument", [=](const List& all) { return function(all[0]); });
}

Result<std::partial_ordering> compare(const Value& a, const Value& b) {
  if (a.text() && b.text()) return *a.text() <=> *b.text();
  if (a.integer() && b.integer()) return *a.integer() <=> *b.integer();
  if (a.number() && b.number()) return *a.number() <=> *b.number();
  if (a.flag() && b.flag()) return *a.flag() <=> *b.flag();
  if (a.is_none() && b.is_none()) return std::partial_ordering::equivalent;
  if (a.is_none() || b.is_none()) return std::partial_ordering::unordered;
  return wrong_arguments("values of one simple type");
}

Function comparison(bool (*holds)(std::partial_ordering)) {
  return typed("**", "two arguments", [=](const List& all) -> Result<Value> {
    SKEP_TRY_ASSIGN(const std::partial_ordering order, compare(all[0], all[1]));
    return Value(holds(order));
  });
}

Result<Value> equals_any(const List& all) {
  if (all.size() < 2) return wrong_arguments("at least two arguments");
  for (size_t i = 1; i < all.size(); ++i) {
    SKEP_TRY_ASSIGN(const std::partial_ordering order, compare(all[0], all[i]));
    if (std::is_eq(order)) return Value(true);
  }
  return Value(false);
}

Result<Value> indexed(const List& all) {
  if (all.empty()) return wrong_arguments("a list or a map");
  Value at = all[0];
  for (size_t i = 1; i < all.size() && !at.is_none(); ++i) {
    const Value& key = all[i];
    if (at.list() && key.integer() && static_cast<size_t>(*key.integer()) < at.size()) {
      at = Value((*at.list())[*key.integer()]);
    } else if (at.object() && at.object()->kind != Object::Kind::record && key.text()) {
      const Value* found = at.find(*key.text());
      const bool is_loose = at.object()->kind == Object::Kind::loose_map;
      at = found ? Value(*found) : is_loose ? Value() : Value("");
    } else {
      return wrong_arguments("a map and a key, or a list and a position in it");
    }
  }
  return at;
}

Result<Value> sliced(const List& all) {
  if (all.empty() || all.size() > 3 || !(all[0].text() || all[0].list())) {
    return wrong_arguments("a text or a list, and at most two positions");
  }
  std::array<size_t, 2> ends = {0, all[0].size()};
  for (size_t i = 1; i < all.size(); ++i) ends[i - 1] = all[i].integer() ? *all[i].integer() : -1;
  const auto [from, to] = ends;
  if (from > to || to > all[0].size()) return wrong_arguments("positions within the text or list");
  if (all[0].text()) return all[0].text()->substr(from, to - from);
  return Value(List(all[0].list()->begin() + from, all[0].list()->begin() + to));
}

// Concatenates values like Go's print, with a space between two values if neither is a string.
std::string run_together(const List& all) {
  std::string out;
  for (size_t i = 0; i < all.size(); ++i) {
    out += (i > 0 && !all[i].text() && !all[i - 1].text() ? " " : "") + all[i].shown();
  }
  return out;
}

Result<Value> joined(const List& items, size_t first, const std::string& separator,
                     const char* end = "") {
  std::string out;
  for (size_t i = first; i < items.size(); ++i) {
    out += (i > first ? separator : "") + items[i].shown();
    if (out.size() > kJoinedBytesMax) return wrong_arguments("a result of at most 4 MiB");
  }
  return out + end;
}

// Returns a function that escapes text. It keeps each character for which `replace` returns "".
Function escaper(std::string (*replace)(unsigned char)) {
  const auto others = std::make_shared<std::array<std::string, 256>>();
  for (size_t c = 0; c < others->size(); ++c) (*others)[c] = replace(static_cast<unsigned char>(c));
  return [others](const List& all) {
    std::string out;
    for (const char c : run_together(all)) {
      const std::string& other = (*others)[static_cast<unsigned char>(c)];
      if (other.empty()) {
        out += c;
      } else {
        out += other;
      }
    }
    return Value(out);
  };
}

std::string hex_byte(unsigned char c, const char* digits = "0123456789ABCDEF") {
  return {digits[c >> 4], digits[c & 15]};
}

std::string for_html(unsigned char c) {
  if (c == '"' || c == '\'') return "&#" + std::to_string(c) + ";";
  return c == '&' ? "&amp;" : c == '<' ? "&lt;" : c == '>' ? "&gt;" : "";
}

std::string for_js(unsigned char c) {
  if (c == '\\' || c == '"' || c == '\'') return {'\\', static_cast<char>(c)};
  return c < ' ' || c == '<' || c == '>' || c == '&' || c == '=' ? "\\u00" + hex_byte(c) : "";
}

std::string for_url(unsigned char c) {
  const bool stays = (c < 128 && std::isalnum(c)) || c == '-' || c == '_' || c == '.' || c == '~';
  return stays ? "" : c == ' ' ? "+" : "%" + hex_byte(c);
}

Result<std::string> by_verb(char verb, std::optional<size_t> precision, const Value& value) {
  if (verb == 'v' || (verb == 's' && !value.number() && !value.flag())) {
    return value.shown().substr(0, precision.value_or(std::string::npos));
  }
  if ((verb == 'q' && value.text()) || (verb == 't' && value.flag())) return value.json();
  std::array<char, kWidthMax + 320> digits{};  // a double has up to 309 digits before its point
  char* const begin = digits.data();
  char* const end = begin + digits.size();
  if ((verb == 'd' || verb == 'x') && value.integer() && !precision) {
    return std::string(begin,
                       std::to_chars(begin, end, *value.integer(), verb == 'd' ? 10 : 16).ptr);
  }
  if (verb == 'f' && value.number()) {
    const int places = static_cast<int>(precision.value_or(6));
    return std::string(
        begin, std::to_chars(begin, end, *value.number(), std::chars_format::fixed, places).ptr);
  }
  if (verb != 'x' || !value.text())
    return wrong_arguments("a verb that fits the type of its argument");
  std::string hex;
  for (const char c : *value.text()) hex += hex_byte(c, "0123456789abcdef");
  return hex;
}

// The function printf. If verbs and arguments don't match, Go prints an error into the result; here
// the call fails.
Result<Value> formatted(const List& all) {
  if (all.empty() || !all[0].text()) return wrong_arguments("a format");
  std::string out;
  size_t used = 1;
  const char* const end = all[0].text()->c_str() + all[0].size();
  for (const char* at = all[0].text()->c_str(); at < end; ++at) {
    if (*at != '%' || *++at == '%') {
      out += *at;
      continue;
    }
    const bool left = *at == '-';
    const char fill = *at == '0' ? '0' : ' ';
    size_t width = 0;
    std::optional<size_t> precision;
    at = std::from_chars(at + left, end, width).ptr;
    if (*at == '.') at = std::from_chars(at + 1, end, precision.emplace(0)).ptr;
    if (std::max(width, precision.value_or(0)) > kWidthMax)
      return wrong_arguments("a width up to 1024");
    if (used == all.size()) return wrong_arguments("an argument for each verb");
    SKEP_TRY_ASSIGN(std::string text, by_verb(*at, precision, all[used]));
    const size_t sign = fill == '0' && all[used].number() && text.starts_with('-') ? 1 : 0;
    out += text.insert(left ? text.size() : sign, width - std::min(width, text.size()), fill);
    ++used;
  }
  if (used != all.size()) return wrong_arguments("a verb for each argument");
  return out;
}

enum class Case : uint8_t { upper, lower, title };

Value recased(const Value& value, Case to) {
  std::string text = value.shown();
  for (size_t i = 0; i < text.size(); ++i) {
    if (to == Case::title && i > 0 && text[i - 1] != ' ') continue;
    const unsigned char c = text[i];
    text[i] = static_cast<char>(to == Case::lower ? std::tolower(c) : std::toupper(c));
  }
  return text;
}

Result<Value> split_text(const List& all) {
  const std::string& text = *all[0].text();
  const std::string& separator = *all[1].text();
  if (separator.size() > kSeparatorBytesMax) return wrong_arguments("a separator up to 64 bytes");
  List parts;
  for (size_t from = 0; parts.size() < kPartsMax && !separator.empty();) {
    const size_t to = text.find(separator, from);
    parts.emplace_back(text.substr(from, to - from));
    if (to == text.npos) return Value(std::move(parts));
    from = to + separator.size();
  }
  return wrong_arguments("a separator that yields at most 4096 parts");
}

Result<Value> padded(const List& all) {
  const size_t before = *all[1].integer();
  const size_t after = *all[2].integer();
  if (std::max(before, after) > kWidthMax) return wrong_arguments("a width up to 1024");
  if (all[0].size() == 0) return all[0];
  return std::string(before, ' ') + *all[0].text() + std::string(after, ' ');
}

}  // namespace

Function text_function(std::function<Result<std::string>(const std::string&)> function) {
  return typed("t", "one text", [=](const List& all) -> Result<Value> {
    SKEP_TRY_ASSIGN(std::string text, function(*all[0].text()));
    return text;
  });
}

const Functions& built_in_functions() {
  static const Functions functions = {
      {"not", of_value([](const Value& v) { return Value(!v.is_true()); })},
      {"eq", equals_any},
      {"ne", comparison([](std::partial_ordering o) { return std::is_neq(o); })},
      {"lt", comparison([](std::partial_ordering o) { return std::is_lt(o); })},
      {"le", comparison([](std::partial_ordering o) { return std::is_lteq(o); })},
      {"gt", comparison([](std::partial_ordering o) { return std::is_gt(o); })},
      {"ge", comparison([](std::partial_ordering o) { return std::is_gteq(o); })},
      {"len", of_value([](const Value& v) { return Value(static_cast<int64_t>(v.size())); })},
      {"index", indexed},
      {"slice", sliced},
      {"print", [](const List& all) { return Value(run_together(all)); }},
      {"println", [](const List& all) { return joined(all, 0, " ", "\n"); }},
      {"printf", formatted},
      {"html", escaper(for_html)},
      {"js", escaper(for_js)},
      {"urlquery", escaper(for_url)},
  };
  return functions;
}

Functions format_functions() {
  const auto join = [](const List& all) -> Result<Value> {
    if (all[0].is_none()) return Value("");
    if (!all[0].list()) return wrong_arguments("a list and a separator");
    return joined(*all[0].list(), 0, *all[1].text());
  };
  const auto truncate = [](const List& all) {
    return Value(all[0].text()->substr(0, *all[1].integer()));
  };
  return {
      {"json", of_value([](const Value& v) { return Value(v.json()); })},
      {"upper", of_value([](const Value& v) { return recased(v, Case::upper); })},
      {"lower", of_value([](const Value& v) { return recased(v, Case::lower); })},
      {"title", of_value([](const Value& v) { return recased(v, Case::title); })},
      {"split", typed("tt", "a text and a separator", split_text)},
      {"join", typed("*t", "a list and a separator", join)},
      {"truncate", typed("tn", "a text and a length", truncate)},
      {"pad", typed("tnn", "a text and two widths", padded)},
  };
}

Functions spec_functions() {
  const auto join = [](const List& all) -> Result<Value> {
    if (all.empty() || !all[0].text()) return wrong_arguments("a separator and texts");
    return joined(all, 1, *all[0].text());
  };
  return {{"join", join}};
}

}  // namespace skep::templates
