// Embeds in the program the JSON Schemas of the driver interfaces, which generate.py writes.
// SPDX-License-Identifier: Apache-2.0
#include "lib/schema/schemas.hpp"

namespace skep::schema {

std::span<const Schema> schemas() {
  static const Schema all[] = {
#include "skep/schemas.inc"
  };
  return all;
}

std::string_view schema_of(std::string_view interface) {
  for (const Schema& schema : schemas()) {
    if (schema.interface == interface) return schema.text;
  }
  return {};
}

}  // namespace skep::schema
