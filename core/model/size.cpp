// A number, and one unit that may be spelt "g", "GB" or "GiB".
// SPDX-License-Identifier: Apache-2.0
#include "core/model/size.hpp"

#include <algorithm>
#include <cmath>
#include <string>

#include "core/model/words.hpp"

namespace skep::model {

Result<int64_t> parse_size(std::string_view text) {
  const size_t digits = std::min(text.find_first_not_of("0123456789."), text.size());
  const double value = parse_number<double>(text.substr(0, digits)).value_or(-1);
  if (value < 0) {
    return fail(ErrorKind::invalid, "not a size (a size looks like \"512m\" or \"1g\")");
  }
  std::string_view rest = text.substr(digits);
  while (rest.starts_with(' ')) rest.remove_prefix(1);
  std::string suffix(rest);
  std::ranges::transform(suffix, suffix.begin(), [](char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c;
  });
  constexpr std::string_view kUnits = "bkmgtp";
  const size_t unit = suffix.empty() ? 0 : kUnits.find(suffix.front());
  const std::string_view tail = std::string_view(suffix).substr(suffix.empty() ? 0 : 1);
  const bool known_tail = tail.empty() || (unit != 0 && (tail == "b" || tail == "ib"));
  if (unit == std::string_view::npos || !known_tail) {
    return fail(ErrorKind::invalid, "invalid suffix: '" + std::string(rest) + "'");
  }
  const double bytes = value * std::pow(1024.0, static_cast<double>(unit));
  if (bytes > 9.2e18) return fail(ErrorKind::invalid, "too large a size");
  return static_cast<int64_t>(bytes);
}

}  // namespace skep::model
