// Parses placement constraints and matches them against nodes. kPlainKeys lists the supported keys
// other than labels.
//
// For node.ip, addresses are compared as bits. IPv4 and IPv6 are parsed here rather than by the
// system's resolver functions, because the core never calls the operating system.
// SPDX-License-Identifier: Apache-2.0
#include "core/rules/constraint.hpp"

#include <algorithm>
#include <optional>

#include "core/base/text.hpp"
#include "core/rules/platforms.hpp"

namespace skep::model {
namespace {

constexpr std::string_view kNodeLabels = "node.labels.";
constexpr std::string_view kEngineLabels = "engine.labels.";

bool equal_ignoring_case(std::string_view a, std::string_view b) {
  return a.size() == b.size() && lower_case(a) == lower_case(b);
}

// An address as bits, most significant byte first; 4 or 16 bytes.
using AddressBytes = std::vector<uint8_t>;

std::optional<AddressBytes> parse_ipv4(std::string_view text) {
  AddressBytes bytes;
  for (int part = 0; part < 4; ++part) {
    const size_t dot = part < 3 ? text.find('.') : text.size();
    if (dot == std::string_view::npos) return std::nullopt;
    const auto value = parse_number<uint8_t>(text.substr(0, dot));
    if (!value) return std::nullopt;
    bytes.push_back(static_cast<uint8_t>(*value));
    text.remove_prefix(part < 3 ? dot + 1 : dot);
  }
  return bytes;
}

// Parses the part of an IPv6 address on one side of "::": groups of up to four hex digits.
std::optional<AddressBytes> parse_groups(std::string_view text) {
  AddressBytes bytes;
  while (!text.empty()) {
    const size_t colon = std::min(text.find(':'), text.size());
    const auto group = text.substr(0, colon);
    const auto value = parse_number<uint16_t>(group, 16);
    if (!value || group.size() > 4 || bytes.size() == 16) return std::nullopt;
    bytes.push_back(static_cast<uint8_t>(*value >> 8));
    bytes.push_back(static_cast<uint8_t>(*value & 0xff));
    if (colon == text.size()) break;
    text.remove_prefix(colon + 1);
    if (text.empty()) return std::nullopt;  // ends in a single colon
  }
  return bytes;
}

std::optional<AddressBytes> parse_ipv6(std::string_view text) {
  const size_t gap = text.find("::");
  const bool has_gap = gap != std::string_view::npos;
  const std::optional<AddressBytes> head =
      parse_groups(text.substr(0, has_gap ? gap : text.size()));
  const std::optional<AddressBytes> tail =
      parse_groups(has_gap ? text.substr(gap + 2) : std::string_view{});
  if (!head || !tail) return std::nullopt;
  const size_t given = head->size() + tail->size();
  if (has_gap ? given > 14 : given != 16) return std::nullopt;
  AddressBytes bytes = *head;
  bytes.resize(16 - tail->size());
  bytes.insert(bytes.end(), tail->begin(), tail->end());
  return bytes;
}

std::optional<AddressBytes> parse_address(std::string_view text) {
  return text.find(':') == std::string_view::npos ? parse_ipv4(text) : parse_ipv6(text);
}

struct AddressBlock {
  AddressBytes bytes;
  size_t prefix = 0;  // bits
};

std::optional<AddressBlock> parse_block(std::string_view text) {
  const size_t slash = text.find('/');
  std::optional<AddressBytes> bytes = parse_address(text.substr(0, slash));
  if (!bytes) return std::nullopt;
  AddressBlock block{std::move(*bytes), 0};
  block.prefix = block.bytes.size() * 8;
  if (slash == std::string_view::npos) return block;
  const auto prefix = parse_number<unsigned>(text.substr(slash + 1));
  if (!prefix || *prefix > static_cast<unsigned>(block.prefix)) return std::nullopt;
  block.prefix = *prefix;
  return block;
}

bool contains(const AddressBlock& block, const AddressBytes& address) {
  if (block.bytes.size() != address.size()) return false;
  for (size_t bit = 0; bit < block.prefix; ++bit) {
    const uint8_t mask = static_cast<uint8_t>(0x80u >> (bit % 8));
    if ((block.bytes[bit / 8] & mask) != (address[bit / 8] & mask)) return false;
  }
  return true;
}

// Strips the port from a node's observed address.
std::string_view host_of(std::string_view address) {
  if (!address.empty() && address.front() == '[') {
    return address.substr(1, address.find(']') - 1);
  }
  const size_t colon = address.find(':');
  const bool one_colon = colon != std::string_view::npos && address.rfind(':') == colon;
  return one_colon ? address.substr(0, colon) : address;
}

// A node property, other than a label, that a placement constraint can test. Values are compared as
// text, except for node.ip and node.platform.arch. A new key needs a line in kPlainKeys, one
// in docs/reference/semantics.md and a case in constraint_test.cpp.
struct ConstraintKey {
  std::string_view name;
  std::string (*read)(const Node&);
};
constexpr ConstraintKey kPlainKeys[] = {
    {"node.id", [](const Node& node) { return node.id.str(); }},
    {"node.hostname", [](const Node& node) { return node.description.hostname; }},
    {"node.ip", [](const Node& node) { return std::string(host_of(node.status.address)); }},
    {"node.role",
     [](const Node& node) {
       return std::string(node.role == NodeRole::manager ? "manager" : "worker");
     }},
    {"node.platform.os", [](const Node& node) { return node.description.platform.os; }},
    {"node.platform.arch", [](const Node& node) { return node.description.platform.architecture; }},
};

std::string property(const Constraint& constraint, const Node& node) {
  const std::string_view key = constraint.key;
  for (const ConstraintKey& plain : kPlainKeys) {
    if (key == plain.name) return plain.read(node);
  }
  return node_label(node, key);
}

bool same(const Constraint& constraint, const Node& node) {
  if (constraint.key == "node.platform.arch")
    return normal_architecture(property(constraint, node)) == normal_architecture(constraint.value);
  if (constraint.key != "node.ip") {
    return equal_ignoring_case(property(constraint, node), constraint.value);
  }
  const std::optional<AddressBlock> block = parse_block(constraint.value);
  const std::optional<AddressBytes> address = parse_address(property(constraint, node));
  return block && address && contains(*block, *address);
}

tl::unexpected<Error> refuse_constraint(std::string_view text, std::string_view why) {
  return fail(ErrorKind::invalid, "constraint '" + std::string(text) + "': " + std::string(why));
}

// The key in its canonical case, or nothing. A label's own name keeps its case.
std::optional<std::string> canonical_key(std::string_view key) {
  for (const ConstraintKey& plain : kPlainKeys) {
    if (equal_ignoring_case(key, plain.name)) return std::string(plain.name);
  }
  for (const std::string_view prefix : {kNodeLabels, kEngineLabels}) {
    if (key.size() > prefix.size() && equal_ignoring_case(key.substr(0, prefix.size()), prefix)) {
      return std::string(prefix) + std::string(key.substr(prefix.size()));
    }
  }
  return std::nullopt;
}

}  // namespace

Result<Constraint> parse_constraint(std::string_view text) {
  const size_t equal_at = text.find("==");
  const size_t differ_at = text.find("!=");
  const size_t at = std::min(equal_at, differ_at);
  if (at == std::string_view::npos) {
    return refuse_constraint(text, "expected one operator from == and !=");
  }
  const std::string_view key = trimmed(text.substr(0, at));
  const std::string_view value = trimmed(text.substr(at + 2));
  std::optional<std::string> canonical = canonical_key(key);
  if (!canonical) {
    std::string why = "unknown key '" + std::string(key) + "', expected ";
    for (const ConstraintKey& plain : kPlainKeys) why += std::string(plain.name) + ", ";
    return refuse_constraint(text, why + "node.labels.NAME or engine.labels.NAME");
  }
  if (value.empty()) return refuse_constraint(text, "the value is empty");
  if (*canonical == "node.ip" && !parse_block(value)) {
    return refuse_constraint(text,
                             "'" + std::string(value) + "' is neither an address nor a CIDR block");
  }
  return Constraint{std::move(*canonical), at == equal_at, std::string(value)};
}

Result<std::vector<Constraint>> parse_constraints(const std::vector<std::string>& texts) {
  std::vector<Constraint> constraints;
  constraints.reserve(texts.size());
  for (const std::string& text : texts) {
    SKEP_TRY_ASSIGN(Constraint constraint, parse_constraint(text));
    constraints.push_back(std::move(constraint));
  }
  return constraints;
}

std::string node_label(const Node& node, std::string_view key) {
  if (key.starts_with(kNodeLabels))
    return label_value(node.spec.labels, key.substr(kNodeLabels.size()));
  if (!key.starts_with(kEngineLabels)) return {};
  return label_value(node.description.engine_labels, key.substr(kEngineLabels.size()));
}

bool matches(const Constraint& constraint, const Node& node) {
  return same(constraint, node) == constraint.equal;
}

bool satisfies_constraints(const Node& node, const TaskSpec& task) {
  if (!task.placement) return true;
  const auto constraints = parse_constraints(task.placement->constraints);
  return constraints && matches_all(*constraints, node);
}

bool rules_out(const Constraint& required, const Constraint& other) {
  if (lower_case(required.value) == lower_case(other.value)) return !other.equal;
  // Address blocks may overlap, and an architecture has two names.
  return other.equal && !is_among(other.key, "node.ip node.platform.arch");
}

bool matches_all(const std::vector<Constraint>& constraints, const Node& node) {
  return std::ranges::all_of(constraints, [&](const Constraint& c) { return matches(c, node); });
}

bool constraint_values_differ(const Node& before, const Node& after) {
  return before.spec.labels != after.spec.labels ||
         before.description.engine_labels != after.description.engine_labels ||
         std::ranges::any_of(kPlainKeys, [&](const ConstraintKey& key) {
           return key.read(before) != key.read(after);
         });
}

bool is_address_block(std::string_view text) {
  const std::optional<AddressBlock> block = parse_block(text);
  if (!block) return false;
  for (size_t bit = block->prefix; bit < block->bytes.size() * 8; ++bit) {
    if ((block->bytes[bit / 8] & (0x80u >> (bit % 8))) != 0) return false;
  }
  return true;
}

}  // namespace skep::model
