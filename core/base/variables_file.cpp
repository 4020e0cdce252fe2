// Consumes the text from the left, one assignment at a time. A quoted value may span lines.
// SPDX-License-Identifier: Apache-2.0
#include "core/base/variables_file.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "core/base/text.hpp"
#include "core/base/text_file.hpp"

namespace skep::model {
namespace {

std::string_view without_blanks_at_end(std::string_view text) {
  for (;;) {
    text = text.substr(0, text.find_last_not_of(" \t") + 1);
    if (!text.ends_with(kNoBreakSpace)) return text;
    text.remove_suffix(kNoBreakSpace.size());
  }
}

// The letters of any script count. These bytes begin UTF-8's punctuation and invisible characters.
bool is_name(std::string_view name, Dialect dialect) {
  return !name.empty() && name.find_first_of(" \t\xC2\xE2\xEF") == name.npos &&
         (dialect == Dialect::docker || std::ranges::all_of(name, [](const char& one) {
            return (one & 0x80) != 0 || is_alphanumeric({&one, 1}, "_.-[]");
          }));
}

// Whether `line` continues `value` as openssl and base64 wrap it. Such a line may look like NAME=.
bool is_wrapped_base64(std::string_view value, std::string_view line) {
  const auto is_base64 = [](std::string_view text) {
    return is_alphanumeric(text.substr(0, text.find_last_not_of('=') + 1), "+/") &&
           text.size() % 4 == 0 && lower_case(text) != text && upper_case(text) != text;
  };
  return (value.size() == 64 || value.size() == 76) && !value.ends_with('=') && is_base64(value) &&
         is_base64(line);
}

class VariablesParser {
 public:
  VariablesParser(std::string_view file, std::string_view text, Dialect dialect)
      : file_(file), text_(text), dialect_(dialect) {}

  Result<std::vector<Assignment>> run() {
    std::vector<Assignment> all;
    while (skip_blanks(), !text_.empty()) {
      if (skip("\n")) continue;
      if (text_.starts_with('#')) {
        consume(text_.find('\n'));
        continue;
      }
      if (!all.empty() && all.back().line + 1 == line_ &&
          is_wrapped_base64(all.back().value.value_or(""), rest_of_line()))
        return refuse("this looks like the rest of the value above; put that on one line");
      SKEP_TRY_ASSIGN(all.emplace_back(), assignment());
    }
    return all;
  }

 private:
  tl::unexpected<Error> refuse(std::string_view why) const {
    return fail(ErrorKind::invalid, fmt::format("{}:{}: {}", file_, line_, why));
  }

  std::string_view consume(size_t size) {
    const std::string_view front = text_.substr(0, size);
    text_.remove_prefix(front.size());
    line_ += static_cast<size_t>(std::ranges::count(front, '\n'));
    return front;
  }

  bool skip(std::string_view prefix) {
    return text_.starts_with(prefix) && !consume(prefix.size()).empty();
  }

  bool skip_blanks() {
    const size_t before = text_.size();
    while (skip(" ") || skip("\t") || skip(kNoBreakSpace)) continue;
    return text_.size() < before;
  }

  std::string_view rest_of_line() const { return text_.substr(0, text_.find('\n')); }

  Result<Assignment> assignment() {
    if (const std::string_view whole = text_; skip("export") && !skip_blanks()) text_ = whole;
    const bool is_raw = dialect_ == Dialect::docker;
    const std::string_view name = consume(text_.find_first_of(is_raw ? "=\n" : "=:\n"));
    Assignment one{line_, std::string(is_raw ? name : without_blanks_at_end(name))};
    const bool has_value = skip("=") || skip(":");
    if (!is_name(one.name, dialect_) || (!has_value && dialect_ == Dialect::keys))
      return refuse("expected NAME=VALUE, with no space or invisible character in the name");
    if (!has_value) return one;
    SKEP_TRY_ASSIGN(one.value, is_raw ? std::string(consume(text_.find('\n'))) : value());
    return one;
  }

  Result<std::string> value() {
    skip_blanks();
    if (text_.starts_with('"') || text_.starts_with('\'')) return quoted_value();
    const std::string_view line = consume(text_.find('\n'));
    const std::string_view plain = without_blanks_at_end(line.substr(0, line.find(" #")));
    if (has_curly_quotes(plain)) return refuse("this value has curly quotes; type \" instead");
    return std::string(plain);
  }

  Result<std::string> quoted_value() {
    const Error unclosed = refuse("a quote isn't closed").value();
    const std::string_view quote = consume(1), dollar = dialect_ == Dialect::compose ? "$$" : "$";
    std::string result;
    while (!skip(quote)) {
      if (text_.empty()) return fail(unclosed);
      if (!skip("\\")) {
        result += quote == "'" && skip("$") ? dollar : consume(1);
      } else if (skip(quote)) {
        result += quote;
      } else if (quote == "'") {
        result += skip("\\") ? "\\\\" : "\\";
      } else {
        result += skip("$") ? std::string(dollar) : escape();
      }
    }
    // Another assignment may follow, as in a shell.
    const bool is_apart = skip_blanks();
    const std::string_view rest = text_.substr(0, text_.find_first_of("=\n") + 1);
    if (text_.empty() || text_[0] == '\n' || text_[0] == '#' || (is_apart && rest.ends_with('=')))
      return result;
    return refuse("text follows the closing quote; write a quote inside a value as \\\" or \\'");
  }

  // What a backslash and the characters after it mean between double quotes.
  std::string escape() {
    constexpr std::string_view kLetters = "abfnrtv\\", kMeanings = "\a\b\f\n\r\t\v\\";
    if (const size_t at = text_.empty() ? kLetters.npos : kLetters.find(text_[0]);
        at != kLetters.npos)
      return consume(1), std::string(1, kMeanings[at]);
    const std::optional<uint8_t> octal = text_.starts_with('0') && text_.size() > 3
                                             ? parse_number<uint8_t>(text_.substr(1, 3), 8)
                                             : std::nullopt;
    if (octal && *octal < 0x80) return consume(4), std::string(1, static_cast<char>(*octal));
    return "\\";
  }

  std::string_view file_, text_;
  Dialect dialect_;
  size_t line_ = 1;
};

}  // namespace

Result<std::vector<Assignment>> parse_variables_file(std::string_view file, std::string_view bytes,
                                                     Dialect dialect) {
  SKEP_TRY_ASSIGN(const std::string text, text_of_file(file, bytes));
  return VariablesParser(file, text, dialect).run();
}

}  // namespace skep::model
