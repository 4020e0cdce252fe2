// Checks a file's encoding line by line, so that an error can name its line.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/text_file.hpp"

#include <fmt/core.h>
#include <utf8cpp/utf8/core.h>

#include "core/base/text.hpp"

namespace skep::model {

Result<std::string> text_of_file(std::string_view name, std::string_view bytes) {
  std::vector<std::string> lines =
      split(replace_all(replace_all(bytes, "\r\n", "\n"), "\r", "\n"), '\n');
  for (size_t index = 0; index < lines.size(); ++index) {
    std::string& line = lines[index];
    // `cat a b` leaves the second file's mark in the middle.
    if (line.starts_with(kByteOrderMark)) line.erase(0, kByteOrderMark.size());
    // UTF-16 without a mark is valid UTF-8, but has zeros.
    const bool has_zeros = line.find('\0') != line.npos;
    if (!has_zeros && utf8::is_valid(line.begin(), line.end())) continue;
    if (has_zeros || !trimmed(line).starts_with('#'))
      return fail(ErrorKind::invalid,
                  fmt::format("{}:{}: this isn't UTF-8 text{}; save the file as UTF-8", name,
                              index + 1, has_zeros ? ", but UTF-16 or binary" : ""));
    line.clear();
  }
  return join(lines, "\n");
}

bool has_curly_quotes(std::string_view text) {
  return (text.starts_with("\u201c") && text.ends_with("\u201d")) ||
         (text.starts_with("\u2018") && text.ends_with("\u2019"));
}

}  // namespace skep::model
