// Expands `${NAME}` variables in Compose files and .env files.
//
// The parser consumes a string_view from the left. A substituted value is never expanded again.
// SPDX-License-Identifier: Apache-2.0
#include "compose/variables.hpp"

#include <nlohmann/json.hpp>

#include "core/base/variables_file.hpp"
#include "core/rules/mounts.hpp"

namespace skep::compose {
namespace {

constexpr std::string_view kNameCharacters =
    "0123456789_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
constexpr size_t kHomeBytesMax = 1024;     // a hostile file may set HOME, and use ~ 100 000 times
constexpr size_t kUnsetNameBytesMax = 64;  // a position is copied to each part of its value

// Removes up to `size` bytes from the front, and returns them.
std::string_view consume(std::string_view& text, size_t size) {
  const std::string_view front = text.substr(0, size);
  text.remove_prefix(front.size());
  return front;
}

bool skip(std::string_view& text, std::string_view prefix) {
  return text.starts_with(prefix) && !consume(text, prefix.size()).empty();
}

std::string consume_name(std::string_view& text) {
  if (text.empty() || (text[0] >= '0' && text[0] <= '9')) return {};
  return std::string(consume(text, text.find_first_not_of(kNameCharacters)));
}

struct Expansion {
  const Scope& scope;
  const Variables& fallback;
  Position& at;

  const std::string* value_of(const std::string& name) const {
    for (const Variables* variables : {&scope.variables, &fallback}) {
      if (const auto found = variables->find(name); found != variables->end())
        return &found->second;
    }
    return nullptr;
  }

  // Evaluates one ${...}. `text` is what stands between the braces.
  Result<std::string> evaluate(std::string_view text, size_t depth) const {
    const std::string whole(text), name = consume_name(text);
    const std::string* value = value_of(name);
    if (!name.empty() && text.empty()) {
      if (!value) scope.warnings.insert("the variable " + name + " isn't set, so it is empty");
      if (!value) at.unset = name.substr(0, kUnsetNameBytesMax);
      return value ? *value : "";
    }
    if (skip(text, ":") && value && value->empty()) value = nullptr;
    const std::string_view operation = consume(text, 1);
    if (name.empty() || !is_among(operation, "- + ?"))
      return at.refuse("${" + whole +
                       "} isn't a variable; write $$ for a $ that the container should get");
    if (operation == "+") return expand(value ? text : "", depth + 1);
    if (value) return *value;
    SKEP_TRY_ASSIGN(const std::string other, expand(text, depth + 1));
    if (operation == "-") return other;
    return at.refuse("the variable " + name + " needs a value" +
                     (other.empty() ? "" : ": " + other));
  }

  Result<std::string> expand(std::string_view text, size_t depth = 0) const {
    if (depth > kDepthMax) return at.refuse("the variables are nested too deeply");
    std::string result;
    while (result += consume(text, text.find('$')), skip(text, "$")) {
      std::string inner = consume_name(text);
      if (inner.empty() && !skip(text, "{")) {
        skip(text, "$");
        result += '$';
        continue;
      }
      for (int open = inner.empty() ? 1 : 0; open > 0;) {
        if (text.empty()) return at.refuse("a ${ lacks its }");
        const char c = consume(text, 1)[0];
        open += (c == '{') - (c == '}');
        if (open > 0) inner += c;
      }
      SKEP_TRY_ASSIGN(const std::string value, evaluate(inner, depth));
      SKEP_TRY(scope.budget.spend(at, 1, value.size()));
      result += value;
    }
    return result;
  }
};

}  // namespace

std::string Scope::resolve(const std::string& path) const {
  const auto home = variables.find("HOME");
  const bool at_home = (path == "~" || path.starts_with("~/")) && home != variables.end();
  if (at_home) return model::clean_path(home->second.substr(0, kHomeBytesMax) + path.substr(1));
  return model::clean_path(path.starts_with('/') ? path : folder + "/" + path);
}

Status refuse_ciphertext(const Position& at, std::string_view text) {
  if (text.find("ENC[AES256_GCM,data:") == text.npos) return {};
  return at.refuse("this value is still encrypted; run `sops exec-env FILE 'skep ...'`");
}

Status interpolate(Node& tree, const Scope& scope) {
  for (Node& child : tree.children) SKEP_TRY(interpolate(child, scope));
  const Expansion expansion{scope, scope.variables, tree.at};
  const bool has_variable = tree.text.find('$') != tree.text.npos;
  SKEP_TRY_ASSIGN(tree.text, expansion.expand(tree.text));
  return has_variable ? refuse_ciphertext(tree.at, tree.text) : Status();
}

Status parse_env_file(const std::string& name, std::string_view text, EnvFormat format,
                      const Scope& scope, Variables& into) {
  Position at{std::make_shared<const std::string>(name), 1, 1};
  const Expansion expansion{scope, into, at};
  const bool is_raw = format == EnvFormat::raw;
  SKEP_TRY_ASSIGN(const auto lines,
                  model::parse_variables_file(
                      name, text, is_raw ? model::Dialect::docker : model::Dialect::compose));
  for (const auto& [line, key, value] : lines) {
    at.line = line;
    SKEP_TRY(scope.budget.spend(at, 1, 0));
    if (value) {
      SKEP_TRY_ASSIGN(std::string expanded, is_raw ? *value : expansion.expand(*value));
      into[key] = std::move(expanded);
    } else if (const std::string* inherited = expansion.value_of(key)) {
      into[key] = *inherited;
    }
  }
  return {};
}

Json escape_variables(Json json) {
  if (json.is_string()) return replace_all(json.get<std::string>(), "$", "$$");
  if (!json.is_structured()) return json;
  for (Json& inner : json) inner = escape_variables(std::move(inner));
  return json;
}

}  // namespace skep::compose
