// Takes tasks that the probes have found dead out of service in a node's endpoint table. Each
// change first restores the table as the managers sent it, and then withdraws the dead tasks again.
// SPDX-License-Identifier: Apache-2.0
#include "core/probes/withdrawals.hpp"

#include <set>
#include <utility>

namespace skep::probes {
namespace {

using endpoints::TaskEntry;

std::vector<TaskEntry> tasks_to_withdraw(const endpoints::Table& table, const Losses& losses) {
  if (losses == Losses()) return {};
  const auto listed = [&losses](const TaskEntry& task) {
    const auto found = losses.tasks.find(task.node.id);
    return found != losses.tasks.end() && found->second.contains(task.id);
  };
  const std::vector<const TaskEntry*> tasks = table.all<TaskEntry>();
  std::set<model::ServiceId> served;
  for (const TaskEntry* task : tasks) {
    if (task->serves && !listed(*task) && !losses.silent.contains(task->node.id))
      served.insert(task->service);
  }
  std::vector<TaskEntry> chosen;
  for (const TaskEntry* task : tasks) {
    if (listed(*task) || (losses.silent.contains(task->node.id) && served.contains(task->service)))
      chosen.push_back(*task);
  }
  return chosen;
}

}  // namespace

std::vector<endpoints::Entry> Withdrawals::apply(endpoints::Table& table,
                                                 const endpoints::Change& change,
                                                 const Losses& losses) {
  std::vector<endpoints::Entry> touched;
  const auto make = [&](const endpoints::Change& step) {
    for (endpoints::Entry& entry : table.apply(step)) touched.push_back(std::move(entry));
  };
  make(undo_);
  undo_.upsert.clear();
  make(change);
  endpoints::Change withdrawal;
  for (TaskEntry& task : tasks_to_withdraw(table, losses)) {
    undo_.upsert.emplace_back(task);
    task.serves = task.starting = false;
    if (losses.settled.contains(task.node.id)) {
      withdrawal.remove.push_back(task.id.bits);
    } else {
      withdrawal.upsert.emplace_back(std::move(task));
    }
  }
  make(withdrawal);
  return touched;
}

endpoints::Table Withdrawals::as_sent(endpoints::Table table) const {
  table.apply(undo_);
  return table;
}

}  // namespace skep::probes
