// Converts between Compose keys and Docker's JSON, by the tables of fields.hpp.
// SPDX-License-Identifier: Apache-2.0
#include "compose/fields.hpp"

#include <nlohmann/json.hpp>

#include "core/base/units.hpp"

namespace skep::compose {

void write_fields(std::span<const Field> fields, const Node& from, Json& to) {
  std::string_view written;
  for (const Field& field : fields) {
    if (written == field.pointer || !from[field.key]) continue;
    written = field.pointer;
    Json& value = to[Json::json_pointer(field.pointer)] =
        to_json(from.take(field.key), Amounts::decoded);
    for (Json& inner : value) {
      if (inner.is_null()) inner = "";  // a label without a value
    }
  }
}

void read_fields(std::span<const Field> fields, const Json& from, Json& to) {
  std::string_view read;
  for (const Field& field : fields) {
    Json value = value_at(from, field.pointer);
    if (read == field.pointer || value.empty() || value == "") continue;
    read = field.pointer;
    if (field.unit == Field::nano_cpus) value = value.get<double>() / 1e9;
    if (field.unit == Field::nanoseconds)
      value = model::format_duration(model::Nanoseconds(value.get<int64_t>()));
    to[Json::json_pointer("/" + replace_all(field.key, ".", "/"))] = std::move(value);
  }
}

}  // namespace skep::compose
