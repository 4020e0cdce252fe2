// A task's origin is worked out once, because that would otherwise cost more than the rest of a line.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/api/logs/line_origins.hpp"

#include "core/base/printable.hpp"
#include "core/base/text.hpp"

namespace skep::api {
namespace {

constexpr size_t kOriginsKeptMax = 4096;  // a node may make tasks up

// Removes the slot that a node adds to the details of a task that has left the history, and returns it.
std::string take_slot(std::string& details) {
  constexpr std::string_view kSlot = "skep.slot=";
  const size_t at = details.rfind(',') + 1;
  if (!std::string_view(details).substr(at).starts_with(kSlot)) return "";
  const std::string slot = details.substr(at + kSlot.size());
  details.resize(at == 0 ? 0 : at - 1);
  return slot;
}

}  // namespace

std::string LineOrigins::origin(const store::View* store, const TaskLine& line,
                                std::string slot) const {
  if (style_.kind == Style::Kind::details)
    return "com.docker.swarm.node.id=" + line.node.str() +
           ",com.docker.swarm.service.id=" + line.service.str() +
           ",com.docker.swarm.task.id=" + line.task.str();
  const bool has_names = store && style_.kind == Style::Kind::names;
  const store::Row<model::Service> service = has_names ? store->service(line.service) : nullptr;
  const store::Row<model::Node> node = has_names ? store->node(line.node) : nullptr;
  // As in Docker, all tasks of a global service show slot 0. The node's name tells them apart.
  if (const store::Row<model::Task> task = store ? store->task(line.task) : nullptr)
    slot = std::to_string(task->slot.number);
  std::string text = service ? service->name : line.service.str();
  if (!slot.empty()) text += "." + slot;
  if (style_.task_id_digits > 0) text += "." + line.task.str().substr(0, style_.task_id_digits);
  return model::printable(text + "@" + (node ? node->shown_name() : line.node.str())) + "    | ";
}

std::string_view LineOrigins::prefix(const store::View* store, const LogFormat& format,
                                     TaskLine& line) {
  const bool is_in_details = style_.kind == Style::Kind::details;
  if (style_.kind == Style::Kind::none || (is_in_details && !format.with_details))
    return text_ = format.prefix(line.time, line.details);
  const std::string slot = is_in_details || line.details.empty() ? "" : take_slot(line.details);
  if (known_.size() >= kOriginsKeptMax) known_.clear();
  std::string& own = known_[{line.task, line.node}];
  if (own.empty()) own = origin(store, line, slot);
  if (is_in_details) {
    model::append_item(line.details, ",", own);
    return text_ = format.prefix(line.time, line.details);
  }
  if (!format.with_time && !format.with_details) return own;
  text_ = format.prefix(line.time, line.details);
  return text_.insert(format.with_time ? text_.find(' ') + 1 : 0, own);
}

}  // namespace skep::api
