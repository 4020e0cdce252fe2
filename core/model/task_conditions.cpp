// The table of the kinds of conditions: each one's name, its writer and its importance.
// SPDX-License-Identifier: Apache-2.0
#include "core/model/task_conditions.hpp"

#include <algorithm>
#include <utility>

#include "core/base/text.hpp"

namespace skep::model {
namespace {

enum class Writer : uint8_t { leader, node };
constexpr uint8_t kNoError = UINT8_MAX;  // the rank of a kind that `Err` never shows

struct KindRow {
  std::string_view name;
  Writer writer;
  uint8_t rank;  // `Err` shows the conditions of the lowest rank
};

// In the order of the enumerators.
constexpr KindRow kConditionKinds[] = {
    {"awaits_dependency", Writer::leader, 2},
    {"awaits_address", Writer::leader, 2},
    {"awaits_stop", Writer::leader, 2},
    {"awaits_node", Writer::leader, 2},
    {"fits_no_node", Writer::leader, 2},
    {"misplaced", Writer::leader, 1},
    {"failed", Writer::node, 0},
    {"unhealthy", Writer::node, 3},
    {"retrying", Writer::node, 4},
    {"reload_failed", Writer::node, 5},
    {"reload_rejected", Writer::node, 5},
    {"required_ports_closed", Writer::node, 6},
    {"probe_failed", Writer::node, 7},
    {"logs_undelivered", Writer::node, 8},
    {"degraded", Writer::node, 8},
    {"not_listening", Writer::node, 9},
    {"awaits_listener", Writer::node, kNoError},
    {"edit_refused", Writer::node, kNoError},
    {"awaits_operation", Writer::leader, 2},
};
static_assert(std::size(kConditionKinds) ==
              static_cast<size_t>(ConditionKind::awaits_operation) + 1);

KindRow row_of(ConditionKind kind) {
  const auto index = static_cast<size_t>(kind);
  // A later version's kind is shown if nothing else explains the task's state.
  return index < std::size(kConditionKinds) ? kConditionKinds[index]
                                            : KindRow{"", Writer::leader, kNoError - 1};
}

std::pair<uint8_t, ConditionKind> place_of(const TaskCondition& condition) {
  return {row_of(condition.kind).rank, condition.kind};
}

}  // namespace

std::string_view condition_name(ConditionKind kind) {
  return row_of(kind).name;
}

bool is_written_by_node(ConditionKind kind) {
  return row_of(kind).writer == Writer::node;
}

const TaskCondition* Conditions::find(ConditionKind kind) const {
  const auto found = std::ranges::find(all, kind, &TaskCondition::kind);
  return found == all.end() ? nullptr : &*found;
}

bool Conditions::is_port_closed(uint16_t port) const {
  const TaskCondition* closed = find(ConditionKind::required_ports_closed);
  return closed != nullptr && std::ranges::count(closed->ports, port) > 0;
}

bool Conditions::set(TaskCondition condition) {
  if (const TaskCondition* old = find(condition.kind); old && *old == condition) return false;
  clear(condition.kind);
  const auto next = std::ranges::upper_bound(all, place_of(condition), {}, place_of);
  all.insert(next, std::move(condition));
  return true;
}

bool Conditions::clear(ConditionKind kind) {
  return std::erase_if(all, [&](const TaskCondition& one) { return one.kind == kind; }) > 0;
}

const TaskCondition* Conditions::worst() const {
  return all.empty() || row_of(all.front().kind).rank == kNoError ? nullptr : &all.front();
}

std::string Conditions::error() const {
  std::string text;
  const TaskCondition* first = worst();
  for (const TaskCondition& one : all) {
    if (first && row_of(one.kind).rank == row_of(first->kind).rank)
      append_item(text, "; ", one.text);
  }
  return text;
}

}  // namespace skep::model
