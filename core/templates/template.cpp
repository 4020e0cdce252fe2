// Runs a parsed template within a cost budget. Each expression is charged for the size of its
// value, so a loop that keeps doubling a string is stopped as quickly as any other long loop.
// SPDX-License-Identifier: Apache-2.0
#include "core/templates/template.hpp"

#include <tuple>
#include <utility>

#include "core/base/text.hpp"
#include "core/templates/syntax.hpp"

namespace skep::templates {
namespace {

constexpr size_t kBytesPerStep = 64;

Result<Value> field_of(const Value& value, const std::string& name) {
  if (const Value* found = value.find(name)) return *found;
  const Object* object = value.object();
  if (object ? object->kind == Object::Kind::loose_map : value.is_none()) return Value();
  std::string why = "can't evaluate field " + name;
  if (object && object->kind == Object::Kind::record) {
    const char* before = "; the fields are ";
    for (const auto& member : object->members) why += std::exchange(before, ", ") + member.first;
  }
  return fail(ErrorKind::invalid, why);
}

Status spend_steps(Budget& budget, size_t bytes) {
  const size_t steps = 1 + bytes / kBytesPerStep;
  if (steps > budget.steps) return fail(ErrorKind::invalid, "it takes too many steps");
  budget.steps -= steps;
  return {};
}

// Estimates the value's length in bytes when it is printed as text.
size_t shown_bytes(const Value& value) {
  size_t bytes = value.size();
  if (const List* list = value.list()) {
    for (const Value& item : *list) bytes += shown_bytes(item);
  } else if (const Object* object = value.object()) {
    for (const auto& [key, member] : object->members) bytes += key.size() + shown_bytes(member);
  }
  return bytes;
}

class Printer {
 public:
  Printer(const Value& data, Budget& budget) : variables_(1, data), budget_(budget) {}

  Result<std::string> all(const std::vector<Piece>& pieces) {
    const Status printed = print(pieces, Value(variables_.front()));
    if (!printed) return fail(error_at(line_, printed.error()));
    return std::move(out_);
  }

 private:
  enum class Jump : uint8_t { none, leave_loop, next_iteration };

  Status spend(size_t bytes) { return spend_steps(budget_, bytes); }

  Status write(const std::string& text) {
    if (text.size() > budget_.output_bytes) {
      return fail(ErrorKind::invalid, "the result is too long");
    }
    budget_.output_bytes -= text.size();
    out_ += text;
    return {};
  }

  void set(size_t variable, Value value) {
    if (variable >= variables_.size()) variables_.resize(variable + 1);
    variables_[variable] = std::move(value);
  }

  Result<Value> call(const Term& term, const Value& dot) {
    List arguments;
    for (const Term& argument : term.arguments) {
      SKEP_TRY_ASSIGN(Value value, evaluate(argument, dot));
      const bool decides =
          term.kind != Term::Kind::call && value.is_true() == (term.kind == Term::Kind::any);
      if (decides) return value;
      arguments.push_back(std::move(value));
    }
    if (term.kind != Term::Kind::call) {
      if (arguments.empty()) return fail(ErrorKind::invalid, term.name + ": expected arguments");
      return arguments.back();
    }
    // Charge for the size of list and map arguments, because most functions turn them into text.
    for (const Value& argument : arguments) {
      if ((argument.list() || argument.object()) && !model::is_among(term.name, "index len not"))
        SKEP_TRY(spend(shown_bytes(argument)));
    }
    Result<Value> result = term.function(arguments);
    if (!result) return fail(ErrorKind::invalid, result.error().within(term.name).message);
    return result;
  }

  Result<Value> evaluate(const Term& term, const Value& dot) {
    Value value = term.constant;
    if (term.kind == Term::Kind::dot) value = dot;
    if (term.kind == Term::Kind::variable) value = variables_[term.variable];
    if (!term.name.empty()) {
      SKEP_TRY_ASSIGN(value, call(term, dot));
    }
    for (const std::string& name : term.fields) {
      SKEP_TRY(spend(value.size()));
      SKEP_TRY_ASSIGN(value, field_of(value, name));
    }
    SKEP_TRY(spend(value.size()));
    return value;
  }

  Status loop(const Piece& piece, const Value& over, const Value& dot) {
    if (!over.list() && !over.object() && !over.integer() && !over.is_none()) {
      return fail(ErrorKind::invalid, "range needs a list, a map or a whole number");
    }
    const int64_t turns = over.integer() ? *over.integer() : static_cast<int64_t>(over.size());
    if (turns <= 0) return print(piece.otherwise, dot);
    for (int64_t i = 0; i < turns; ++i) {
      Value key(i);
      Value item = over.list() ? (*over.list())[i] : key;
      if (over.object()) std::tie(key, item) = over.object()->members[i];
      SKEP_TRY(spend(key.size() + item.size()));
      if (piece.variables.size() == 2) set(piece.variables.front(), std::move(key));
      if (!piece.variables.empty()) set(piece.variables.back(), item);
      SKEP_TRY(print(piece.body, item));
      if (std::exchange(jump_, Jump::none) == Jump::leave_loop) break;
    }
    return {};
  }

  Status print(const Piece& piece, const Value& dot) {
    line_ = piece.line;
    SKEP_TRY_ASSIGN(const Value value, evaluate(piece.term, dot));
    for (const size_t variable : piece.variables) set(variable, value);
    switch (piece.kind) {
      case Piece::Kind::text:
        return write(piece.text);
      case Piece::Kind::action:
        return piece.variables.empty() ? write(value.shown()) : Status();
      case Piece::Kind::conditional:
        return print(value.is_true() ? piece.body : piece.otherwise, dot);
      case Piece::Kind::with:
        return value.is_true() ? print(piece.body, value) : print(piece.otherwise, dot);
      case Piece::Kind::loop:
        return loop(piece, value, dot);
      case Piece::Kind::leave_loop:
        jump_ = Jump::leave_loop;
        break;
      case Piece::Kind::next_iteration:
        jump_ = Jump::next_iteration;
        break;
    }
    return {};
  }

  Status print(const std::vector<Piece>& pieces, const Value& dot) {
    for (size_t i = 0; i < pieces.size() && jump_ == Jump::none; ++i) {
      SKEP_TRY(print(pieces[i], dot));
    }
    return {};
  }

  List variables_;
  Budget& budget_;
  std::string out_;
  size_t line_ = 1;
  Jump jump_ = Jump::none;  // a break or continue that has yet to reach its loop
};

// The field path ("Spec.Name") of `term`, or else of its last argument that has one.
std::string path_of(const Term& term) {
  std::string path;
  for (const std::string& field : term.fields) model::append_item(path, ".", field);
  for (size_t i = term.arguments.size(); path.empty() && i-- > 0;) {
    path = path_of(term.arguments[i]);
  }
  return path;
}

size_t count_terms(const Term& term) {
  size_t count = 1 + term.fields.size() / 4;
  for (const Term& argument : term.arguments) count += count_terms(argument);
  return count;
}

size_t count_terms(const std::vector<Piece>& pieces) {
  size_t count = 0;
  for (const Piece& piece : pieces)
    count += count_terms(piece.term) + count_terms(piece.body) + count_terms(piece.otherwise);
  return count;
}

}  // namespace

Result<Template> Template::parse(std::string_view text, const Functions& functions) {
  SKEP_TRY_ASSIGN(std::vector<Piece> pieces, parse_pieces(text, functions));
  Template made;
  made.pieces_ = std::make_shared<const std::vector<Piece>>(std::move(pieces));
  return made;
}

Result<std::string> Template::print(const Value& data, Budget& budget) const {
  return Printer(data, budget).all(*pieces_);
}

std::string Template::outline(const std::function<std::string(const std::string&)>& name) const {
  std::string out;
  for (const Piece& piece : *pieces_) {
    const bool prints = piece.kind == Piece::Kind::action && piece.variables.empty();
    out += prints ? name(path_of(piece.term)) : piece.text;
  }
  return out;
}

bool is_template(std::string_view text) {
  return text.find("{{") != text.npos;
}

Result<std::string> expand(std::string_view text, const Value& data, const Functions& functions,
                           Budget& budget) {
  if (!is_template(text)) return std::string(text);
  SKEP_TRY_ASSIGN(const std::vector<Piece> pieces, parse_pieces(text, functions));
  // Count parsing against the step limit `budget` too. The text is parsed again for each expansion,
  // including the parts that are never executed.
  const Status paid = spend_steps(budget, text.size() + count_terms(pieces) * kBytesPerStep);
  if (!paid) return fail(error_at(1, paid.error()));
  return Printer(data, budget).all(pieces);
}

}  // namespace skep::templates
