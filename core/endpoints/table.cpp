// Applies changes to a node's copy of the network state, and keeps task totals for each service.
// SPDX-License-Identifier: Apache-2.0
#include "core/endpoints/table.hpp"

#include <utility>

namespace skep::endpoints {
namespace {

// Adds `sign` to the key's count. Returns whether that added or removed the key.
template <class Key>
bool change_count(std::map<Key, int>& counts, const Key& key, int sign) {
  const int count = counts[key] += sign;
  if (count == 0) counts.erase(key);
  return count == 0 || count == sign;
}

}  // namespace

template <class Kind>
void Table::remove(Map<Kind>& entries, const Change& change, std::vector<Entry>& touched) {
  std::vector<model::IdBits> missing;
  if (change.full && !entries.empty()) {
    std::set<model::IdBits> listed;
    for (const Entry& entry : change.upsert) {
      if (std::holds_alternative<Kind>(entry)) listed.insert(key_of(entry));
    }
    for (const auto& [key, entry] : entries) {
      if (!listed.contains(key)) missing.push_back(key);
    }
  }
  for (const model::IdBits key : change.full ? missing : change.remove) {
    auto gone = entries.extract(key);
    if (!gone) continue;
    tally(gone.mapped(), -1);
    touched.emplace_back(std::move(gone.mapped()));
  }
}

template <class Kind>
bool Table::upsert(const Kind& entry) {
  const auto [at, is_new] = std::get<Map<Kind>>(entries_).try_emplace(entry.id.bits, entry);
  if (!is_new) {
    if (at->second == entry) return false;
    tally(std::exchange(at->second, entry), -1);
  }
  tally(entry, 1);
  return true;
}

std::vector<Entry> Table::apply(const Change& change) {
  std::vector<Entry> touched;
  touched.reserve(change.upsert.size());
  std::apply([&](auto&... entries) { (this->remove(entries, change, touched), ...); }, entries_);
  for (const Entry& entry : change.upsert) {
    if (std::visit([this](const auto& one) { return this->upsert(one); }, entry))
      touched.push_back(entry);
  }
  return touched;
}

void Table::tally(const TaskEntry& task, int sign) {
  ServiceTasks& tasks = by_service_[task.service];
  if (task.serves) {
    tasks.serving += sign;
    for (const std::string& name : task.former_names) change_count(tasks.former_names, name, sign);
  }
  if (task.own_ports) {
    for (const model::PortConfig& port : *task.own_ports)
      ports_version_ += change_count(tasks.own_ports, port, sign);
  }
  if (sign > 0) {
    tasks.ids.insert(task.id);
  } else {
    tasks.ids.erase(task.id);
  }
  if (tasks.ids.empty()) by_service_.erase(task.service);
}

std::vector<const TaskEntry*> Table::tasks_of(model::ServiceId service) const {
  std::vector<const TaskEntry*> tasks;
  if (!by_service_.contains(service)) return tasks;
  for (const model::TaskId id : by_service_.at(service).ids)
    tasks.push_back(find<TaskEntry>(id.bits));
  return tasks;
}

}  // namespace skep::endpoints
