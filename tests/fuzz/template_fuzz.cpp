// Parses and runs any text as a template, with all functions. It must end, and within its budget.
// SPDX-License-Identifier: Apache-2.0
#include "core/templates/template.hpp"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
  using skep::templates::Budget, skep::templates::Object, skep::templates::Value;
  const Value list(skep::templates::List{"a", Value(int64_t{1})});
  const Value data(Object{Object::Kind::strict_map, {{"A", "text"}, {"B", list}}});
  Budget budget;
  const std::string_view text(reinterpret_cast<const char*>(bytes), size);
  const auto out = expand(text, data, skep::templates::format_functions(), budget);
  SKEP_ASSERT(!out || out->size() <= Budget().output_bytes, "the output is bounded");
  return 0;
}
