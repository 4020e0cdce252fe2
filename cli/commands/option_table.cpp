// OptionTable: declares command-line options from a table, and writes their values into a request.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/option_table.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "cli/commands/spec_lists.hpp"
#include "core/base/units.hpp"

namespace skep::cli {

Result<Json> text_value(const std::string& text) {
  return Json(text);
}

Result<Json> size_value(const std::string& text) {
  SKEP_TRY_ASSIGN(const int64_t bytes, model::parse_size(text));
  return Json(bytes);
}

void OptionTable::Option::declare(const Command& command) {
  const char* const names = row.names;
  const char* const about = row.about;
  switch (row.takes) {
    case Takes::flag:
      return command.flag(names, value.emplace<std::optional<bool>>(), about);
    case Takes::text:
      return command.text(names, value.emplace<std::optional<std::string>>(),
                          row.placeholder ? row.placeholder : "string", about);
    case Takes::number:
      return command.number(names, value.emplace<std::optional<uint64_t>>(), about);
    case Takes::integer:
      return command.integer(names, value.emplace<std::optional<int64_t>>(), about);
    case Takes::ratio:
      return command.ratio(names, value.emplace<std::optional<double>>(), about);
    case Takes::duration:
      return command.duration(names, value.emplace<std::optional<int64_t>>(), about);
    case Takes::bytes:
      return command.bytes(names, value.emplace<std::optional<int64_t>>(), about);
    case Takes::cpus:
      return command.cpus(names, value.emplace<std::optional<int64_t>>(), about);
    case Takes::list:
    case Takes::pairs:
      return command.list(names, value.emplace<Strings>(),
                          row.placeholder ? row.placeholder : "list", about);
  }
}

Json OptionTable::Option::given() const {
  const auto json = []<class T>(const T& held) {
    if constexpr (std::is_same_v<T, Strings>) {
      return held.empty() ? Json() : Json(held);
    } else {
      return held ? Json(*held) : Json();
    }
  };
  return std::visit(json, value);
}

Status OptionTable::Option::apply(Json& body) const {
  const Json json = given();
  if (json.is_null()) return {};
  Json& place = body[Json::json_pointer(path)];
  if (row.takes == Takes::pairs) {
    add_pairs(place, std::get<Strings>(value));
  } else if (row.takes == Takes::list) {
    for (const std::string& text : std::get<Strings>(value)) {
      SKEP_TRY_ASSIGN(place.emplace_back(), row.parse(text));
    }
  } else if (row.takes == Takes::text) {
    SKEP_TRY_ASSIGN(place, row.parse(json.get<std::string>()));
  } else {
    place = json;
  }
  return {};
}

void OptionTable::declare(const Command& command, std::span<const OptionRow> rows,
                          const std::string& prefix) {
  for (const OptionRow& row : rows)
    options_.emplace_back(Option{row, prefix + row.path}).declare(command);
}

bool OptionTable::sets(std::string_view prefix) const {
  return std::ranges::any_of(options_, [&](const Option& option) {
    return option.path.starts_with(prefix) && !option.given().is_null();
  });
}

Status OptionTable::apply(Json& body) const {
  for (const Option& option : options_) {
    if (const Status done = option.apply(body); !done)
      return fail(done.error().within(option.row.names));
  }
  return {};
}

}  // namespace skep::cli
