// The tree of a parsed Compose file: field access, size limits, and conversion to JSON.
// SPDX-License-Identifier: Apache-2.0
#include "compose/tree.hpp"

#include <fmt/core.h>

#include <nlohmann/json.hpp>
#include <utility>

#include "core/base/printable.hpp"

namespace skep::compose {
namespace {

constexpr size_t kNodesMax = 100'000;
constexpr size_t kExpandedBytesMax = 16 << 20;
constexpr size_t kSentenceBytesMax = 500;  // a message may quote any part of a file

}  // namespace

std::string Position::say(const std::string& text) const {
  const std::string place = file ? fmt::format("{}:{}:{}: ", *file, line, column) : "";
  return model::printable(place + text.substr(0, kSentenceBytesMax));
}

tl::unexpected<Error> Position::refuse(const std::string& why) const {
  return fail(ErrorKind::invalid, say(why));
}

const Node* Node::find(std::string_view name) const {
  for (const Node& child : children) {
    if (kind == Kind::map && child.key == name) return &child;
  }
  return nullptr;
}

Node* Node::find(std::string_view name) {
  return const_cast<Node*>(std::as_const(*this).find(name));
}

const Node& Node::operator[](std::string_view path) const {
  static const Node kMissing;
  const size_t dot = path.find('.');
  const Node* found = find(path.substr(0, dot));
  if (!found) return kMissing;
  return dot == std::string_view::npos ? *found : (*found)[path.substr(dot + 1)];
}

const Node& Node::take(std::string_view path) const {
  const Node& found = (*this)[path];
  if (found) found.taken = true;
  return found;
}

Node& Node::member(std::string_view name) {
  kind = Kind::map;
  if (Node* found = find(name)) return *found;
  return children.emplace_back(Node{.at = at, .key = std::string(name)});
}

void Node::fill(std::string_view name, std::string value, Kind as) {
  if (value.empty()) return;
  Node& child = member(name);
  if (child && !(child.is_scalar() && child.text.empty())) return;
  child.kind = as;
  child.text = std::move(value);
}

Node Node::erase(std::string_view name) {
  Node* found = find(name);
  if (!found) return {};
  Node erased = std::move(*found);
  children.erase(children.begin() + (found - children.data()));
  return erased;
}

Status Budget::spend(const Position& where, size_t nodes, size_t bytes) {
  nodes_ += nodes;
  bytes_ += bytes;
  if (nodes_ <= kNodesMax && bytes_ <= kExpandedBytesMax) return {};
  return where.refuse("the file expands to more than 100000 values or 16 MiB");
}

Status Budget::spend_on_copy(const Position& where, const Node& original, size_t depth) {
  if (depth > kDepthMax) return where.refuse("the file is nested too deeply");
  SKEP_TRY(spend(where, 1, original.key.size() + original.text.size()));
  for (const Node& child : original) SKEP_TRY(spend_on_copy(where, child, depth + 1));
  return {};
}

Json to_json(const Node& node, Amounts amounts) {
  if (!node) return nullptr;
  if (node.amount && amounts == Amounts::decoded) return *node.amount;
  if (node.kind == Node::Kind::literal && Json::accept(node.text)) return Json::parse(node.text);
  if (node.is_scalar()) return node.text;
  Json json = node.kind == Node::Kind::map ? Json::object() : Json::array();
  for (const Node& child : node)
    (json.is_object() ? json[child.key] : json.emplace_back()) = to_json(child, amounts);
  return json;
}

}  // namespace skep::compose
