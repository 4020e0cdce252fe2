// A recursive descent parser for Go templates. The grammar of an action, the text inside {{...}}:
//
//   pipeline = [variable ["," variable] (":=" | "=")] command {"|" command}
//   command  = function {operand} | operand
//   operand  = constant | ("." | variable | function | "(" pipeline ")") {"." field}
//
// The limits below bound the memory of the syntax tree and the depth of every recursion over it.
// SPDX-License-Identifier: Apache-2.0
#include "core/templates/syntax.hpp"

#include <algorithm>

#include "core/base/text.hpp"

namespace skep::templates {
namespace {

constexpr size_t kOperandsMax = 20'000;  // in a template
constexpr size_t kDepthMax = 100;        // of blocks, `else if`, parentheses and pipes together
constexpr size_t kArgumentsMax = 64;
constexpr size_t kVariablesMax = 256;  // in scope at one time
constexpr size_t kNameBytesMax = 128;
constexpr std::string_view kSpaces = " \t\r\n";

tl::unexpected<Error> bad_syntax(std::string why) {
  return fail(ErrorKind::invalid, std::move(why));
}

bool is_space(char c) {
  return kSpaces.find(c) != kSpaces.npos;
}

bool is_digit(char c) {
  return c >= '0' && c <= '9';
}

bool is_name_character(char c) {
  return is_digit(c) || c == '_' || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

void append_utf8(std::string& out, uint32_t code) {
  const int more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  out += static_cast<char>(more == 0 ? code : (0xff80 >> more) | (code >> (6 * more)));
  for (int i = more - 1; i >= 0; --i) out += static_cast<char>(0x80 | ((code >> (6 * i)) & 0x3f));
}

class Parser {
 public:
  Parser(std::string_view text, const Functions& functions)
      : rest_(text), counted_(text.data()), functions_(functions) {}

  Result<std::vector<Piece>> all() {
    Result<std::vector<Piece>> pieces = body(0);
    if (pieces && !stop_.empty()) pieces = bad_syntax("unexpected {{" + stop_ + "}}");
    if (!pieces) return fail(error_at(line(), pieces.error()));
    return pieces;
  }

 private:
  size_t line() {
    line_ += std::count(counted_, rest_.data(), '\n');
    counted_ = rest_.data();
    return line_;
  }

  bool take(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }

  std::string_view take_while(bool (*belongs)(char), size_t most = std::string_view::npos) {
    const std::string_view head = rest_.substr(0, most);
    const std::string_view taken(head.begin(), std::ranges::find_if_not(head, belongs));
    rest_.remove_prefix(taken.size());
    return taken;
  }

  std::string name() { return std::string(take_while(is_name_character, kNameBytesMax)); }

  bool keyword(std::string_view word) {
    take_while(is_space);
    const bool goes_on = rest_.size() > word.size() && is_name_character(rest_[word.size()]);
    return !goes_on && take(word);
  }

  bool command_ends() {
    take_while(is_space);
    return rest_.empty() || rest_.starts_with("}}") || rest_.starts_with("-}}") ||
           rest_.front() == '|' || rest_.front() == ')';
  }

  Status close_action() {
    take_while(is_space);
    if (take("}}")) return {};
    if (!take("-}}")) return bad_syntax(rest_.empty() ? "unclosed action" : "expected }}");
    take_while(is_space);
    return {};
  }

  // Parses up to the end of the text, or up to an {{else}} or {{end}}, whose keyword is then stored
  // in `stop_`.
  Result<std::vector<Piece>> body(size_t depth) {
    std::vector<Piece> pieces;
    stop_.clear();
    while (!rest_.empty()) {
      std::string_view text = rest_.substr(0, rest_.find("{{"));
      rest_.remove_prefix(text.size());
      const bool opens = take("{{");
      if (rest_.size() > 1 && is_space(rest_[1]) && take("-")) {
        text = text.substr(0, text.find_last_not_of(kSpaces) + 1);
      }
      if (!text.empty()) pieces.push_back({.line = line(), .text = std::string(text)});
      if (!opens) break;
      SKEP_TRY(count(depth));
      for (const char* word : {"else", "end"}) {
        if (!keyword(word)) continue;
        stop_ = word;
        return pieces;
      }
      SKEP_TRY_ASSIGN(Piece piece, action(depth));
      pieces.push_back(std::move(piece));
    }
    return pieces;
  }

  Result<Piece> action(size_t depth) {
    if (keyword("if")) return block(Piece::Kind::conditional, depth + 1);
    if (keyword("with")) return block(Piece::Kind::with, depth + 1);
    if (keyword("range")) return block(Piece::Kind::loop, depth + 1);
    if (keyword("define") || keyword("template") || keyword("block")) {
      return bad_syntax("define, template and block are not supported");
    }
    Piece piece{.kind = Piece::Kind::action, .line = line()};
    if (take("/*")) {
      const size_t end = rest_.find("*/");
      if (end == rest_.npos) return bad_syntax("unclosed comment");
      rest_.remove_prefix(end + 2);
      piece.kind = Piece::Kind::text;
    } else if (const bool leaves = keyword("break"); leaves || keyword("continue")) {
      if (loops_ == 0) return bad_syntax("break or continue outside of a range");
      piece.kind = leaves ? Piece::Kind::leave_loop : Piece::Kind::next_iteration;
    } else {
      SKEP_TRY(assignment(piece, depth));
    }
    SKEP_TRY(close_action());
    return piece;
  }

  Result<Piece> block(Piece::Kind kind, size_t depth) {
    Piece piece{.kind = kind, .line = line()};
    const size_t outer = variables_.size();
    SKEP_TRY(assignment(piece, depth));
    SKEP_TRY(close_action());
    const size_t own = variables_.size();
    loops_ += kind == Piece::Kind::loop;
    SKEP_TRY_ASSIGN(piece.body, body(depth));
    loops_ -= kind == Piece::Kind::loop;
    variables_.resize(own);
    const bool has_else = stop_ == "else";
    const bool chained =
        has_else && kind != Piece::Kind::loop && keyword(kind == Piece::Kind::with ? "with" : "if");
    if (chained) {  // the inner block reads the one {{end}}
      SKEP_TRY_ASSIGN(piece.otherwise.emplace_back(), block(kind, depth + 1));
    } else {
      if (has_else) {
        SKEP_TRY(close_action());
        SKEP_TRY_ASSIGN(piece.otherwise, body(depth));
      }
      if (stop_ != "end") return bad_syntax("{{end}} is missing");
      SKEP_TRY(close_action());
    }
    stop_.clear();
    variables_.resize(outer);
    return piece;
  }

  // Parses a pipeline, with any variable assignment ("$x :=") before it.
  Status assignment(Piece& piece, size_t depth) {
    const std::string_view start = rest_;
    std::vector<std::string> names;
    const size_t most = piece.kind == Piece::Kind::loop ? 2 : 1;
    do {
      take_while(is_space);
      if (!take("$")) break;
      names.push_back(name());
      take_while(is_space);
    } while (names.size() < most && take(","));
    const bool declares = !names.empty() && take(":=");
    if (!declares && (names.empty() || !take("="))) {
      rest_ = start;
      names.clear();
    }
    SKEP_TRY_ASSIGN(piece.term, pipeline(depth));
    for (const std::string& variable : names) {
      if (declares) variables_.push_back(variable);
      SKEP_TRY_ASSIGN(piece.variables.emplace_back(), position_of(variable));
    }
    if (variables_.size() > kVariablesMax) return bad_syntax("more than 256 variables");
    return {};
  }

  Result<size_t> position_of(const std::string& variable) const {
    for (size_t i = variables_.size(); i-- > 0;) {
      if (variables_[i] == variable) return i;
    }
    return bad_syntax("undefined variable $" + variable);
  }

  Result<Term> pipeline(size_t depth) {
    // Track the tree's depth: each "|" nests all earlier commands one level deeper, as an argument.
    const size_t deepest_before = std::exchange(deepest_, depth);
    SKEP_TRY_ASSIGN(Term term, command(depth, nullptr));
    while (take("|")) {
      SKEP_TRY(count(deepest_ + 1));
      SKEP_TRY_ASSIGN(term, command(depth, &term));
    }
    deepest_ = std::max(deepest_, deepest_before);
    return term;
  }

  // Parses one command of a pipeline. `piped`, if not null, becomes its last argument.
  Result<Term> command(size_t depth, Term* piped) {
    if (command_ends()) return bad_syntax(rest_.empty() ? "unclosed action" : "a value is missing");
    const bool named = is_name_character(rest_.front());
    SKEP_TRY_ASSIGN(Term term, operand(depth));
    const bool is_function = named && !term.name.empty() && term.fields.empty();
    while (!command_ends() && term.arguments.size() <= kArgumentsMax) {
      SKEP_TRY_ASSIGN(term.arguments.emplace_back(), operand(depth));
      if (!is_function) return bad_syntax("only a function takes arguments");
    }
    if (piped && !is_function) return bad_syntax("only a function can follow |");
    if (piped) term.arguments.push_back(std::move(*piped));
    if (term.arguments.size() > kArgumentsMax) return bad_syntax("more than 64 arguments");
    return term;
  }

  Status count(size_t depth) {
    deepest_ = std::max(deepest_, depth);
    if (depth > kDepthMax) return bad_syntax("nested too deeply");
    if (++operands_ > kOperandsMax) return bad_syntax("more than 20000 actions and operands");
    return {};
  }

  Result<Term> operand(size_t depth) {
    SKEP_TRY(count(depth));
    Term term;
    const char first = rest_.front();
    if (first == '"' || first == '`') {
      SKEP_TRY_ASSIGN(term.constant, quoted());
      return term;
    }
    if (is_digit(first) || first == '-') {
      SKEP_TRY_ASSIGN(term.constant, number());
      return term;
    }
    if (take("(")) {
      SKEP_TRY_ASSIGN(term, pipeline(depth + 1));
      if (!take(")")) return bad_syntax("unclosed parenthesis");
    } else if (take("$")) {
      term.kind = Term::Kind::variable;
      SKEP_TRY_ASSIGN(term.variable, position_of(name()));
    } else if (first == '.') {
      term.kind = Term::Kind::dot;
      if (rest_.size() == 1 || !is_name_character(rest_[1])) rest_.remove_prefix(1);
    } else {
      SKEP_TRY_ASSIGN(term, word());
    }
    while (take(".")) {
      SKEP_TRY(count(depth));
      if (term.fields.emplace_back(name()).empty()) return bad_syntax("a field's name is missing");
    }
    return term;
  }

  Result<Term> word() {
    const std::string called = name();
    if (called.empty()) return bad_syntax("unexpected character in an action");
    if (called == "nil") return Term{};
    if (called == "true" || called == "false") return Term{.constant = Value(called == "true")};
    if (called == "and") return Term{.kind = Term::Kind::all, .name = called};
    if (called == "or") return Term{.kind = Term::Kind::any, .name = called};
    for (const Functions* known : {&functions_, &built_in_functions()}) {
      const auto found = known->find(called);
      if (found == known->end()) continue;
      return Term{.kind = Term::Kind::call, .name = called, .function = found->second};
    }
    return bad_syntax("function \"" + called + "\" not defined");
  }

  Result<Value> number() {
    const std::string_view digits =
        take_while([](char c) { return is_name_character(c) || c == '.' || c == '-' || c == '+'; });
    const int base = digits.starts_with("0x") ? 16 : digits.starts_with('0') ? 8 : 10;
    if (const auto integer = model::parse_number<int64_t>(digits.substr(base == 16 ? 2 : 0), base))
      return Value(*integer);
    const bool has_point = digits.find('.') != digits.npos;
    if (const auto real = model::parse_number<double>(digits); real && has_point)
      return Value(*real);
    return bad_syntax("bad number");
  }

  Result<std::string> quoted() {
    const std::string_view quote = rest_.substr(0, 1);
    take(quote);
    std::string text;
    while (!take(quote)) {
      if (rest_.empty()) return bad_syntax("unclosed string");
      if (quote == "\"" && take("\\")) {
        SKEP_TRY(escape(text));
      } else {
        text += rest_.front();
        rest_.remove_prefix(1);
      }
    }
    return text;
  }

  // Reads the escape sequence after a backslash, and appends its character to `text`.
  Status escape(std::string& text) {
    constexpr std::string_view kLetters = "abfnrtv\\\"";
    constexpr std::string_view kMeanings = "\a\b\f\n\r\t\v\\\"";
    const char kind = rest_.empty() ? '\0' : rest_.front();
    if (!is_digit(kind)) take({&kind, 1});
    if (const size_t letter = kLetters.find(kind); letter != kLetters.npos) {
      text += kMeanings[letter];
      return {};
    }
    const bool is_byte = kind == 'x' || is_digit(kind);
    const size_t length = is_digit(kind) ? 3 : kind == 'x' ? 2 : kind == 'u' ? 4 : 8;
    const std::string_view digits = rest_.substr(0, length);
    const uint32_t code =
        model::parse_number<uint32_t>(digits, is_digit(kind) ? 8 : 16).value_or(UINT32_MAX);
    if (digits.size() != length || code > (is_byte ? 0xffU : 0x10ffffU) ||
        !(is_byte || kind == 'u' || kind == 'U')) {
      return bad_syntax("bad escape in a string");
    }
    rest_.remove_prefix(length);
    if (is_byte) text += static_cast<char>(code);
    if (!is_byte) append_utf8(text, code);
    return {};
  }

  std::string_view rest_;
  const char* counted_;  // `line_` is the line of this character
  size_t line_ = 1;
  const Functions& functions_;
  std::vector<std::string> variables_ = {""};  // in scope, without their `$`
  std::string stop_;
  size_t loops_ = 0;  // how many loops enclose the current action
  size_t operands_ = 0;
  size_t deepest_ = 0;  // the depth of the current pipeline's deepest term
};

}  // namespace

Result<std::vector<Piece>> parse_pieces(std::string_view text, const Functions& functions) {
  return Parser(text, functions).all();
}

Error error_at(size_t line, const Error& why) {
  return why.within("template: line " + std::to_string(line));
}

}  // namespace skep::templates
