// Reading a JSON object field by field, with errors that name the field.
//
// Every reader returns a value of its type or throws Failure(SKEP_E_INVALID) with a message like
// `"capacity_bytes" must be a whole number, not text`. A nested field is named by its path
// ("backends[2].address"). Messages never include values, which may be secrets. As the contract
// requires, null members count as absent and unknown members are ignored.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <arpa/inet.h>

#include <cstdint>
#include <initializer_list>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "skep/cpp/driver.hpp"

namespace skep::sdk {

// A map of strings by name, such as the driver options of a volume or a network.
using TextMap = std::map<std::string, std::string>;

// A request's secrets, which neither skepd nor the driver may log. They are read by name,
// overwritten on destruction, and can't be copied by accident.
class Secrets {
 public:
  Secrets() = default;
  Secrets(Secrets&&) noexcept = default;
  Secrets& operator=(Secrets&& other) noexcept {
    values_.swap(other.values_);
    return *this;
  }
  ~Secrets() {
    for (auto& [name, value] : values_) explicit_bzero(value.data(), value.size());
  }
  bool empty() const noexcept { return values_.empty(); }
  // nullptr if there is no secret with that name. Borrowed from this object.
  const std::string* find(const std::string& name) const {
    const auto found = values_.find(name);
    return found == values_.end() ? nullptr : &found->second;
  }
  // The secret with that name. Throws Failure(SKEP_E_INVALID) if there is none.
  const std::string& at(const std::string& name) const {
    if (const std::string* value = find(name)) return *value;
    throw Failure(SKEP_E_INVALID, "\"secrets." + name + "\" is missing");
  }
  // All secrets by name, for a driver that passes them on. Borrowed from this object.
  const TextMap& all() const noexcept { return values_; }
  void put(const std::string& name, const std::string& value) { values_[name] = value; }

 private:
  std::map<std::string, std::string> values_;
};

// A borrowed JSON value, with its field path for error messages. Each method reads it as one of the
// types that skep/abi.h defines, or throws.
class Value {
 public:
  static constexpr int64_t most = std::numeric_limits<int64_t>::max();

  Value(const json& value, std::string path) : value_(value), path_(std::move(path)) {}

  bool boolean() const {
    need_type(value_.is_boolean(), "true or false");
    return value_.get<bool>();
  }
  int64_t integer(int64_t lowest = -most - 1, int64_t highest = most) const {
    need_type(value_.is_number_integer(), "a whole number");
    if (value_.is_number_unsigned() && value_.get<uint64_t>() > uint64_t{most}) refuse("is too large");
    const int64_t number = value_.get<int64_t>();
    if (number >= lowest && number <= highest) return number;
    refuse((highest == most ? "must be " : "must be from ") + range(lowest, highest));
  }
  // The value as a string, borrowed from the document. The length limits are in bytes.
  const std::string& text(int64_t shortest = 0, int64_t longest = most) const {
    need_type(value_.is_string(), "text");
    const std::string& found = value_.get_ref<const std::string&>();
    need_size(std::ssize(found), shortest, longest, " bytes");
    return found;
  }
  std::string id() const { return text(1, SKEP_ID_MAX); }
  std::string one_of(std::initializer_list<std::string_view> choices) const {
    std::string known;
    for (const std::string_view choice : choices) {
      if (text() == choice) return text();
      known += (known.empty() ? "\"" : ", \"") + std::string(choice) + "\"";
    }
    refuse("must be one of " + known);
  }
  std::string path() const { return text_if(text().starts_with('/'), "an absolute path"); }
  std::string ip() const { return text_if(address_bits(text()) != 0, "an IP address"); }
  std::string ipv4() const { return text_if(address_bits(text()) == 32, "an IPv4 address"); }
  std::string cidr() const {
    const size_t slash = text().find('/');
    const int bits = address_bits(text().substr(0, slash));
    const std::string prefix = slash == std::string::npos ? "" : text().substr(slash + 1);
    const bool is_number = !prefix.empty() && prefix.size() <= 3 &&
                           prefix.find_first_not_of("0123456789") == std::string::npos;
    return text_if(bits != 0 && is_number && std::stoi(prefix) <= bits, "an IP address with a prefix");
  }
  std::string ifname() const {
    const std::string& name = text();
    const bool fine = !name.empty() && name.size() <= 15 && name != "." && name != ".." &&
                      name.find_first_of("/: \t\n") == std::string::npos;
    return text_if(fine, "a name of 1 to 15 bytes for an interface");
  }

  // A list whose entries are converted by read(Value).
  template <class Read>
  auto list(Read&& read, int64_t shortest = 0, int64_t longest = most) const {
    need_type(value_.is_array(), "a list");
    need_size(std::ssize(value_), shortest, longest, " entries");
    std::vector<decltype(read(*this))> result;
    for (const json& entry : value_) {
      result.push_back(read(Value(entry, path_ + "[" + std::to_string(result.size()) + "]")));
    }
    return result;
  }
  TextMap text_map() const {
    need_type(value_.is_object(), "an object");
    TextMap result;
    for (const auto& [name, value] : value_.items()) result[name] = below(name, value).text();
    return result;
  }
  Secrets secrets() const {
    need_type(value_.is_object(), "an object");
    Secrets result;
    for (const auto& [name, value] : value_.items()) result.put(name, below(name, value).text());
    return result;
  }

 private:
  friend class Fields;

  // 32 for an IPv4 address, 128 for an IPv6 address, and 0 for any other text.
  static int address_bits(const std::string& address) {
    in6_addr ignored = {};
    if (address.find('\0') != std::string::npos) return 0;
    if (inet_pton(AF_INET, address.c_str(), &ignored) == 1) return 32;
    return inet_pton(AF_INET6, address.c_str(), &ignored) == 1 ? 128 : 0;
  }
  static std::string range(int64_t lowest, int64_t highest) {
    if (highest == most) return "at least " + std::to_string(lowest);
    return std::to_string(lowest) + " to " + std::to_string(highest);
  }
  Value below(std::string_view name, const json& value) const {
    return Value(value, path_.empty() ? std::string(name) : path_ + "." + std::string(name));
  }
  const char* kind() const {
    if (value_.is_object()) return "an object";
    if (value_.is_array()) return "a list";
    if (value_.is_string()) return "text";
    if (value_.is_boolean()) return "true or false";
    return value_.is_null() ? "null" : "a number";
  }
  [[noreturn]] void refuse(const std::string& why) const {
    throw Failure(SKEP_E_INVALID, (path_.empty() ? "the document " : "\"" + path_ + "\" ") + why);
  }
  void need_type(bool fits, const char* wanted) const {
    if (!fits) refuse(std::string("must be ") + wanted + ", not " + kind());
  }
  void need_size(int64_t size, int64_t lowest, int64_t highest, const char* unit) const {
    if (size < lowest || size > highest) refuse("must have " + range(lowest, highest) + unit);
  }
  std::string text_if(bool fits, const char* wanted) const {
    if (!fits) refuse(std::string("must be ") + wanted);
    return text();
  }

  const json& value_;
  std::string path_;
};

// Reads the fields of a borrowed JSON object. Null counts as {}.
class Fields {
 public:
  explicit Fields(Value value) : object_(std::move(value)) {
    object_.need_type(document().is_object() || document().is_null(), "an object");
  }
  // `path` says where `value` is in the document, for error messages.
  explicit Fields(const json& value, std::string path = "")
      : Fields(Value(value, std::move(path))) {}

  const json& document() const noexcept { return object_.value_; }
  // The field's value, of any type; null if it is absent. Borrowed from this document.
  const json& any(std::string_view name) const {
    static const json absent;
    const auto found = document().find(name);
    return found == document().end() ? absent : *found;
  }
  bool has(std::string_view name) const { return !any(name).is_null(); }
  // Throws if the field is missing.
  Value at(std::string_view name) const {
    Value field = object_.below(name, any(name));
    if (field.value_.is_null()) field.refuse("is missing");
    return field;
  }
  // Throws if one of the fields `names` is missing. Use it to make a list or an object mandatory:
  // the methods below that read such a field return {} if it is absent.
  const Fields& with(std::initializer_list<std::string_view> names) const {
    for (const std::string_view name : names) (void)at(name);
    return *this;
  }

  // Shorthands that read a field as one type. Those with a `fallback` return it for an absent
  // field.
  std::string id(std::string_view name) const { return at(name).id(); }
  std::string text(std::string_view name) const { return at(name).text(); }
  std::string text(std::string_view name, std::string_view fallback) const {
    return has(name) ? text(name) : std::string(fallback);
  }
  int64_t integer(std::string_view name) const { return at(name).integer(); }
  int64_t integer(std::string_view name, int64_t fallback) const {
    return has(name) ? integer(name) : fallback;
  }
  std::optional<int64_t> maybe_integer(std::string_view name) const {
    return has(name) ? std::optional(integer(name)) : std::nullopt;
  }
  int64_t integer_within(std::string_view name, int64_t lowest, int64_t highest) const {
    return at(name).integer(lowest, highest);
  }
  int64_t integer_within(std::string_view name, int64_t fallback, int64_t lowest,
                         int64_t highest) const {
    return has(name) ? integer_within(name, lowest, highest) : fallback;
  }
  bool boolean(std::string_view name, bool fallback) const {
    return has(name) ? at(name).boolean() : fallback;
  }

  // A list whose entries are converted by read(Value).
  template <class Read>
  auto list(std::string_view name, Read&& read) const {
    return has(name) ? at(name).list(read) : std::vector<decltype(read(object_))>();
  }
  // A list of objects, each converted by read(Fields).
  template <class Read>
  auto objects(std::string_view name, Read&& read) const {
    return list(name, [&read](const Value& entry) { return read(Fields(entry)); });
  }
  std::vector<std::string> texts(std::string_view name) const {
    return list(name, [](const Value& entry) { return entry.text(); });
  }
  std::vector<std::string> ids(std::string_view name) const {
    return list(name, [](const Value& entry) { return entry.id(); });
  }
  TextMap text_map(std::string_view name) const { return has(name) ? at(name).text_map() : TextMap(); }
  // A nested object. Borrowed from this document.
  Fields object(std::string_view name) const {
    static const json nothing = json::object();
    return Fields(object_.below(name, has(name) ? any(name) : nothing));
  }

 private:
  Value object_;
};

namespace detail {
// A JSON list with write(entry) for each entry.
template <class Entry>
json write_list(const std::vector<Entry>& entries, json (*write)(const Entry&)) {
  json list = json::array();
  for (const Entry& entry : entries) list.push_back(write(entry));
  return list;
}
}  // namespace detail

// Throws for the first of `options` that isn't in `known`, and names it.
inline void require_known_options(const TextMap& options,
                               std::initializer_list<std::string_view> known) {
  for (const auto& [name, value] : options) {
    bool found = false;
    for (const std::string_view one : known) found = found || one == name;
    if (!found) throw Failure(SKEP_E_INVALID, "there is no option \"" + name + "\"");
  }
}

// Throws unless `name` is safe as a file name under a driver's directory: only letters, digits,
// '_', '.' and '-', starting with a letter or digit (like Docker's names).
inline void require_file_name(const std::string& name, const char* member) {
  const auto alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  bool fine = !name.empty() && name.size() <= SKEP_ID_MAX && alphanumeric(name[0]);
  for (const char c : name) fine = fine && (alphanumeric(c) || c == '_' || c == '.' || c == '-');
  if (fine) return;
  throw Failure(SKEP_E_INVALID,
                std::string("\"") + member +
                    "\" must be letters, digits, '_', '.' and '-', with a letter or a "
                    "digit first, and at most 128 bytes");
}

}  // namespace skep::sdk
