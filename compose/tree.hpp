// A parsed Compose file, as a tree of YAML nodes that each record their source position.
//
// Every stage of loading works on this tree, so any error can name a file, a line and a column.
// Looking up a missing field yields a null node. Does no I/O. Use a tree from only one thread.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "compose/json.hpp"
#include "core/base/result.hpp"
#include "core/base/text.hpp"

namespace skep::compose {

using model::is_among, model::join, model::replace_all, model::split;

struct Position {
  std::shared_ptr<const std::string> file;
  size_t line = 0, column = 0;  // from 1
  std::string unset{};          // a variable of the value here that isn't set

  // Prefixes the text with this position: "compose.yaml:3:5: TEXT".
  std::string say(const std::string& text) const;
  // Returns an error of the kind `invalid`, whose message begins with this position.
  tl::unexpected<Error> refuse(const std::string& why) const;
};

struct Node {
  // A `literal` is an unquoted number or boolean.
  enum class Kind : uint8_t { null, text, literal, list, map };
  enum class Tag : uint8_t { none, reset, override_ };

  Kind kind = Kind::null;
  std::string text{};            // of a scalar
  Position at{};                 // where the node's key is, or its value if it has no key
  std::string key{};             // the node's key, if its parent is a map
  std::vector<Node> children{};  // in the file's order
  Tag tag = Tag::none;
  // The decoded value in the API's unit: nanoseconds, bytes, billionths of a CPU, or a plain
  // number.
  std::optional<int64_t> amount{};
  bool was_relative = false;   // a path that has been made absolute
  bool was_scale = false;      // a `deploy.replicas` that the file gave as `scale`
  bool was_misspelt = false;   // a mount with an unknown option that looks like `ro`
  mutable bool taken = false;  // this node and its children have been translated

  explicit operator bool() const { return kind != Kind::null; }
  bool is_scalar() const { return kind == Kind::text || kind == Kind::literal; }
  bool is_true() const { return text == "true"; }
  auto begin() const { return children.begin(); }
  auto end() const { return children.end(); }

  // The field of that name, even if its value is null; else nullptr.
  const Node* find(std::string_view name) const;
  Node* find(std::string_view name);
  // The field at a path such as "deploy.replicas", or a null node.
  const Node& operator[](std::string_view path) const;
  // Like operator[], but also marks the field as translated, so it isn't reported as ignored.
  const Node& take(std::string_view path) const;

  // The field of that name, which is added as a null if it is missing. Makes this node a map. Like
  // erase(), it invalidates references to other fields.
  Node& member(std::string_view name);
  // Sets the field to `value`, unless the field has a value already or `value` is empty.
  void fill(std::string_view name, std::string value, Kind as = Kind::text);
  // Removes a field and returns it, or a null node.
  Node erase(std::string_view name);
};

// Limits a Compose project's size as YAML aliases, variables, `extends` and `include` expand it.
class Budget {
 public:
  // Both functions count the nodes and bytes that the caller is about to create. Errors: invalid,
  // at `where`, once a limit is passed.
  Status spend(const Position& where, size_t nodes, size_t bytes);
  Status spend_on_copy(const Position& where, const Node& original, size_t depth = 0);

 private:
  size_t nodes_ = 0, bytes_ = 0;
};

inline constexpr size_t kDepthMax = 40;       // of a tree, of variables, of `extends` and `include`
inline constexpr size_t kChildrenMax = 2048;  // per node, since fields are searched linearly

// Converts a tree to JSON. With Amounts::decoded, "1s" becomes 1000000000. Requires: decode() has
// been called on the tree.
enum class Amounts : uint8_t { as_written, decoded };
Json to_json(const Node& node, Amounts amounts);

}  // namespace skep::compose
