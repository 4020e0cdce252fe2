// A task never changes its service, so the index by service changes only when tasks come and go.
// SPDX-License-Identifier: Apache-2.0
#include "core/endpoints/table.hpp"

#include <utility>

namespace skep::endpoints {

std::vector<Entry> Table::apply(const Change& change) {
  std::vector<Entry> touched;
  for (const model::IdBits key : change.full ? missing_in(change) : change.remove) {
    auto gone = entries_.extract(key);
    if (!gone) continue;
    if (const auto* task = std::get_if<TaskEntry>(&gone.mapped())) {
      tasks_by_service_.erase({task->service, task->id});
    }
    touched.push_back(std::move(gone.mapped()));
  }
  for (const Entry& entry : change.upsert) {
    Entry& known = entries_[key_of(entry)];
    if (known == entry) continue;
    known = entry;
    if (const auto* task = std::get_if<TaskEntry>(&entry)) {
      tasks_by_service_.emplace(task->service, task->id);
    }
    touched.push_back(entry);
  }
  return touched;
}

std::vector<model::IdBits> Table::missing_in(const Change& change) const {
  std::set<model::IdBits> listed;
  for (const Entry& entry : change.upsert) listed.insert(key_of(entry));
  std::vector<model::IdBits> missing;
  for (const auto& [key, entry] : entries_) {
    if (!listed.contains(key)) missing.push_back(key);
  }
  return missing;
}

std::vector<const TaskEntry*> Table::tasks_of(model::ServiceId service) const {
  std::vector<const TaskEntry*> tasks;
  for (auto at = tasks_by_service_.lower_bound({service, model::TaskId()});
       at != tasks_by_service_.end() && at->first == service; ++at) {
    if (const auto* task = find<TaskEntry>(at->second.bits)) tasks.push_back(task);
  }
  return tasks;
}

}  // namespace skep::endpoints
