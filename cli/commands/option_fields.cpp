// Splits an option's value at the commas outside of quotes.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/option_fields.hpp"

#include <algorithm>

#include "core/model/words.hpp"

namespace skep::cli {

Result<std::vector<std::string>> fields_of(const std::string& text) {
  std::vector<std::string> fields(1);
  bool quoted = false;
  bool begun = false;  // whether the current field has a character yet, even just a quote
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    std::string& field = fields.back();
    const bool last = i + 1 == text.size();
    if (quoted && c == '"' && !last && text[i + 1] == '"') {
      field += '"';
      ++i;
    } else if (c == '"' && ((quoted && (last || text[i + 1] == ',')) || (!quoted && !begun))) {
      quoted = !quoted;
    } else if (c == '"') {
      return fail(ErrorKind::invalid,
                  "there is a quote in the middle of a field in '" + text + "'");
    } else if (c == ',' && !quoted) {
      fields.emplace_back();
      begun = false;
      continue;
    } else {
      field += c;
    }
    begun = true;
  }
  if (quoted) return fail(ErrorKind::invalid, "a quote is not closed in '" + text + "'");
  return fields;
}

Result<std::vector<OptionPair>> pairs_of(const std::string& text) {
  SKEP_TRY_ASSIGN(const std::vector<std::string> fields, fields_of(text));
  std::vector<OptionPair> pairs;
  for (const std::string& field : fields) {
    const size_t equals = field.find('=');
    if (equals == std::string::npos) return fail(ErrorKind::invalid, "invalid field: " + field);
    pairs.push_back({model::lower_case(field.substr(0, equals)), field.substr(equals + 1)});
  }
  return pairs;
}

}  // namespace skep::cli
