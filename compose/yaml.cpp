// Builds a tree from libyaml's parser events, copying each alias's target. Also writes YAML.
// SPDX-License-Identifier: Apache-2.0
#include "compose/yaml.hpp"

#include <fmt/core.h>
#include <yaml.h>

#include <charconv>
#include <cmath>
#include <map>
#include <nlohmann/json.hpp>

#include "core/base/text.hpp"
#include "core/base/text_file.hpp"

namespace skep::compose {
namespace {

constexpr const char* kNoBreakCure =
    "this has a no-break space, as web pages do; type a space instead";

bool is_null_word(const std::string& text) {
  return text.empty() || is_among(text, "~ null Null NULL");
}

std::string from_yaml_text(const yaml_char_t* text) {
  return text ? reinterpret_cast<const char*>(text) : "";
}

// libyaml refuses the dot in `&app.env` and `*app.env`, which YAML allows. So it gets this instead, after
// any & or * and a name. Where that was in a value, the reader puts the dot back.
constexpr std::string_view kDot = "_-D-_";

std::string without_dots_in_anchors(std::string_view text) {
  std::string result;
  bool is_in_name = false;
  for (const char one : text) {
    if (is_in_name && one == '.') {
      result += kDot;
      continue;
    }
    is_in_name =
        one == '&' || one == '*' || (is_in_name && model::is_alphanumeric({&one, 1}, "-_"));
    result += one;
  }
  return result;
}

// What a web page or an editor has done to `line`, which libyaml can only call a syntax error.
std::string_view damage_in(std::string_view line) {
  if (line.substr(0, line.find_first_not_of(" \t-")).find('\t') != line.npos)
    return "YAML is indented with spaces; replace the tab";
  if (line.starts_with("```"))
    return "this line is Markdown, which came along with the file; delete it";
  if (line.find(model::kNoBreakSpace) != line.npos) return kNoBreakCure;
  return {};
}

// Refuses a value without quotes that has swallowed what was meant as YAML's syntax.
Status check_typography(const Node& node) {
  const std::string space(model::kNoBreakSpace);
  if (node.text.starts_with(space) || node.text.ends_with(space) ||
      node.text.starts_with("-" + space) || node.text.find(":" + space) != node.text.npos)
    return node.at.refuse(kNoBreakCure);
  if (model::has_curly_quotes(node.text))
    return node.at.refuse("this has curly quotes; type \" instead");
  return {};
}

// Resolves YAML's `<<`. The map's own keys win, and then those of the first merged map.
Status resolve_merge_key(Node& map) {
  Node merged = map.erase("<<");
  if (!merged) return {};
  if (merged.kind != Node::Kind::list) merged.children = {merged};
  for (Node& source : merged.children) {
    if (source.kind != Node::Kind::map) return merged.at.refuse("<< takes a map or a list of maps");
    for (Node& field : source.children) {
      if (!map.find(field.key)) map.children.push_back(std::move(field));
    }
    if (map.children.size() > kChildrenMax) return merged.at.refuse("this map has too many keys");
  }
  return {};
}

class YamlReader {
 public:
  YamlReader(const std::string& name, std::string_view text, Budget& budget)
      : file_(std::make_shared<const std::string>(name)),
        hides_dots_(text.find(kDot) == text.npos && text.find('\0') == text.npos),
        text_(hides_dots_ ? without_dots_in_anchors(text) : std::string(text)),
        budget_(budget) {
    SKEP_ASSERT(yaml_parser_initialize(&parser_) == 1, "there is memory for a parser");
    yaml_parser_set_input_string(&parser_, reinterpret_cast<const yaml_char_t*>(text_.data()),
                                 text_.size());
  }
  YamlReader(const YamlReader&) = delete;
  ~YamlReader() {
    yaml_event_delete(&event_);
    yaml_parser_delete(&parser_);
  }

  Result<std::vector<Node>> documents() {
    std::vector<Node> all;
    while (event_.type != YAML_STREAM_END_EVENT) {
      const bool begins = event_.type == YAML_DOCUMENT_START_EVENT;
      SKEP_TRY(advance());
      if (begins) SKEP_TRY(read(all.emplace_back(), 0));
      if (all.size() > kDepthMax) return all.back().at.refuse("the file has too many documents");
    }
    return all;
  }

 private:
  Position at(const yaml_mark_t& mark) const { return {file_, mark.line + 1, mark.column + 1}; }

  std::string with_dots(const std::string& text) const {
    return hides_dots_ ? replace_all(text, kDot, ".") : text;
  }

  Status advance() {
    yaml_event_delete(&event_);
    if (yaml_parser_parse(&parser_, &event_) == 1) return {};
    if (parser_.error == YAML_READER_ERROR) {  // which has no line
      const std::string_view before = std::string_view(text_).substr(0, parser_.problem_offset);
      return at({.line = static_cast<size_t>(std::ranges::count(before, '\n'))})
          .refuse(
              fmt::format("this isn't UTF-8 text ({}); save the file as UTF-8", parser_.problem));
    }
    const std::vector<std::string> lines = split(text_, '\n');
    for (const yaml_mark_t& mark : {parser_.problem_mark, parser_.context_mark}) {
      const std::string_view damage = mark.line < lines.size() ? damage_in(lines[mark.line]) : "";
      if (!damage.empty()) return at(mark).refuse(std::string(damage));
    }
    std::string why = std::string("not valid YAML: ") + (parser_.problem ? parser_.problem : "");
    if (parser_.context)
      why += fmt::format(" {} from line {}", parser_.context, parser_.context_mark.line + 1);
    return at(parser_.problem_mark).refuse(why);
  }

  // Reads the node that begins with the present event.
  Status read(Node& node, size_t depth) {
    node.at = at(event_.start_mark);
    if (event_.type == YAML_ALIAS_EVENT) return read_alias(node, depth);
    // `data.scalar` is valid for list and map events too: all three begin with `anchor` and `tag`.
    const std::string anchor = with_dots(from_yaml_text(event_.data.scalar.anchor));
    const std::string tag = from_yaml_text(event_.data.scalar.tag);
    if (event_.type == YAML_SCALAR_EVENT) {
      const auto& scalar = event_.data.scalar;
      node.text.assign(reinterpret_cast<const char*>(scalar.value), scalar.length);
      node.text = with_dots(node.text);
      const bool plain = scalar.style == YAML_PLAIN_SCALAR_STYLE && tag != YAML_STR_TAG;
      if (plain) SKEP_TRY(check_typography(node));
      node.kind = plain && literal_value(node.text) ? Node::Kind::literal : Node::Kind::text;
      if (plain && is_null_word(node.text)) node = {.at = node.at};
    }
    SKEP_TRY(budget_.spend_on_copy(node.at, node, depth));
    anchors_[anchor].reset();
    if (event_.type != YAML_SCALAR_EVENT) SKEP_TRY(read_children(node, depth));
    if (tag == "!reset") {
      node = {.at = node.at, .tag = Node::Tag::reset};
    } else if (tag == "!override") {
      node.tag = Node::Tag::override_;
    } else if (tag.size() > 1 && tag[0] == '!') {
      return node.at.refuse(tag +
                            " is neither !reset nor !override; quote a value that starts with !");
    }
    if (anchor.empty()) return {};
    anchors_[anchor] = node;
    return budget_.spend_on_copy(node.at, node);
  }

  Status read_alias(Node& node, size_t depth) {
    const std::string name = with_dots(from_yaml_text(event_.data.alias.anchor));
    const auto found = anchors_.find(name);
    if (found == anchors_.end())
      return node.at.refuse("there is no anchor &" + name + " before here");
    if (!found->second) return node.at.refuse("the alias *" + name + " is inside its own anchor");
    SKEP_TRY(budget_.spend_on_copy(node.at, *found->second, depth));
    node = *found->second;
    return {};
  }

  Status read_children(Node& node, size_t depth) {
    node.kind = event_.type == YAML_MAPPING_START_EVENT ? Node::Kind::map : Node::Kind::list;
    for (;;) {
      SKEP_TRY(advance());
      if (event_.type == YAML_MAPPING_END_EVENT || event_.type == YAML_SEQUENCE_END_EVENT)
        return resolve_merge_key(node);
      if (node.children.size() == kChildrenMax) return node.at.refuse("this has too many entries");
      Node key, value;
      if (node.kind == Node::Kind::map) {
        SKEP_TRY(read(key, depth + 1));
        if (!key.is_scalar())
          return key.at.refuse("a key must be text; quote a value that starts with {");
        if (const Node* first = node.find(key.text))
          return key.at.refuse(
              fmt::format("the key {} is on line {} already", key.text, first->at.line));
        SKEP_TRY(advance());
      }
      SKEP_TRY(read(value, depth + 1));
      value.key = key.text;
      if (key) value.at = key.at;
      node.children.push_back(std::move(value));
    }
  }

  yaml_parser_t parser_{};
  yaml_event_t event_{};
  std::shared_ptr<const std::string> file_;
  bool hides_dots_;  // not in UTF-16, or if the text has kDot itself
  std::string text_;
  Budget& budget_;
  std::map<std::string, std::optional<Node>> anchors_;  // nullopt: still being read
};

// Adds `json` to the YAML document. Returns libyaml's id of the new node, or 0 on failure.
int add_yaml(yaml_document_t& document, const Json& json) {
  if (!json.is_structured()) {
    const std::string text = json.is_string() ? json.get<std::string>() : json.dump();
    // Quote a string that would be read as another type, also by YAML 1.1: a boolean, a time or a
    // date.
    const bool quoted =
        json.is_string() && (is_null_word(text) || literal_value(text) ||
                             is_among(text, "y n yes no on off Yes No On Off YES NO ON OFF") ||
                             text.find_first_not_of("0123456789:-") == text.npos);
    const yaml_scalar_style_t style = quoted ? YAML_DOUBLE_QUOTED_SCALAR_STYLE
                                      : text.find('\n') != text.npos ? YAML_LITERAL_SCALAR_STYLE
                                                                     : YAML_ANY_SCALAR_STYLE;
    return yaml_document_add_scalar(&document, nullptr,
                                    reinterpret_cast<const yaml_char_t*>(text.data()),
                                    static_cast<int>(text.size()), style);
  }
  const int id = json.is_object()
                     ? yaml_document_add_mapping(&document, nullptr, YAML_ANY_MAPPING_STYLE)
                     : yaml_document_add_sequence(&document, nullptr, YAML_ANY_SEQUENCE_STYLE);
  for (const auto& item : json.items()) {
    const int key = json.is_object() ? add_yaml(document, item.key()) : id;
    const int value = add_yaml(document, item.value());
    const bool added =
        id != 0 && key != 0 && value != 0 &&
        (json.is_object() ? yaml_document_append_mapping_pair(&document, id, key, value)
                          : yaml_document_append_sequence_item(&document, id, value)) == 1;
    if (!added) return 0;
  }
  return id;
}

}  // namespace

Result<std::vector<Node>> parse_yaml(const std::string& name, std::string_view text,
                                     Budget& budget) {
  // Refuse %TAG at the start of a line: libyaml takes quadratic time for these directives, before
  // our size limits apply. Some of YAML's line breaks aren't ASCII, so treat any non-ASCII byte
  // before %TAG as a line break.
  for (size_t at = text.find("%TAG"); at != text.npos; at = text.find("%TAG", at + 1)) {
    const unsigned char before = at == 0 ? '\n' : text[at - 1];
    if (before == '\n' || before == '\r' || before >= 0x80)
      return fail(ErrorKind::invalid, name + ": a Compose file has no use for %TAG; remove it");
  }
  return YamlReader(name, text, budget).documents();
}

std::optional<std::string> literal_value(std::string_view text) {
  if (is_among(text, "true True TRUE")) return "true";
  if (is_among(text, "false False FALSE")) return "false";
  const int sign = text.starts_with('-') ? -1 : 1;
  if (text.find_first_of("+-") == 0) text.remove_prefix(1);
  if (text.find_first_of("0123456789.") != 0) return std::nullopt;
  const std::string digits = replace_all(text, "_", "");
  constexpr std::pair<std::string_view, int> kBases[] = {
      {"0x", 16}, {"0o", 8}, {"0b", 2}, {"0", 8}, {"", 10}};
  for (const auto& [prefix, base] : kBases) {
    if (!digits.starts_with(prefix)) continue;
    if (const auto whole = model::parse_number<uint64_t>(digits.substr(prefix.size()), base))
      return (sign < 0 && *whole != 0 ? "-" : "") + std::to_string(*whole);
  }
  const std::optional<double> real = model::parse_number<double>(digits);
  if (!real) return std::nullopt;
  char shortest[32];
  return std::string(
      shortest,
      std::to_chars(shortest, std::end(shortest), sign * *real, std::chars_format::general).ptr);
}

Result<std::string> to_yaml(const Json& json) {
  yaml_document_t document;
  yaml_emitter_t emitter;
  SKEP_ASSERT(yaml_document_initialize(&document, nullptr, nullptr, nullptr, 1, 1) == 1,
              "there is memory for a document");
  if (add_yaml(document, json) == 0) {
    yaml_document_delete(&document);
    return fail(ErrorKind::invalid, "a value isn't UTF-8, so YAML can't hold it");
  }
  std::string text;
  const auto append = [](void* to, unsigned char* bytes, size_t size) {
    static_cast<std::string*>(to)->append(reinterpret_cast<const char*>(bytes), size);
    return 1;
  };
  SKEP_ASSERT(yaml_emitter_initialize(&emitter) == 1, "there is memory for an emitter");
  yaml_emitter_set_output(&emitter, append, &text);
  yaml_emitter_set_unicode(&emitter, 1);
  yaml_emitter_set_width(&emitter, -1);
  SKEP_ASSERT(yaml_emitter_dump(&emitter, &document) == 1, "a string takes any output");
  yaml_emitter_delete(&emitter);  // the dump has freed the document
  return text;
}

}  // namespace skep::compose
