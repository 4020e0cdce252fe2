// The overlay: reads fall through to the base unless the draft overrides the row.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/draft.hpp"

#include <algorithm>

#include "core/store/store.hpp"

namespace skep::store {
namespace {

// Returns the table and id of a changed row.
struct Touched {
  template <class T>
  std::pair<Kind, model::IdBits> operator()(const Replaced<T>& change) const {
    return {Noun<T>::kKind, (change.after ? change.after : change.before)->id.bits};
  }
};

}  // namespace

void Draft::put(model::Cluster row) {
  const Row<model::Cluster> present = cluster();
  if (present && present->id != row.id) erase(present->id);
  put<model::Cluster>(std::move(row));
}

void Draft::put_spec(const model::SpecKey& key, model::ServiceSpec spec) {
  specs_[key] = std::make_shared<model::ServiceSpec>(std::move(spec));
}

void Draft::index(const Row<model::Task>& before, const Row<model::Task>& after) {
  if (before) {
    tasks_by_service_[before->service].erase({before->slot, before->id});
    if (before->node) tasks_by_node_[before->node].erase(before->id);
  }
  if (after) {
    tasks_by_service_[after->service].emplace(after->slot, after->id);
    if (after->node) tasks_by_node_[after->node].insert(after->id);
  }
}

void Draft::answer(model::RequestId id, Result<std::string> outcome) {
  SKEP_ASSERT(id && !answered(id), "a request is answered once");
  SKEP_ASSERT((outcome ? outcome->size() : outcome.error().message.size()) <= kAnswerBytesMax,
              "an answer is a few bytes");
  Answer answer;
  answer.request = std::make_shared<const AnsweredRequest>(
      AnsweredRequest{id, model::WallTime(), std::move(outcome)});
  for (; journal_answered_ < journal_.size(); ++journal_answered_) {
    answer.required_rows.push_back(std::visit(Touched(), journal_[journal_answered_]));
  }
  answers_.push_back(std::move(answer));
}

std::vector<RowChange> Draft::take_journal() {
  journal_answered_ = 0;
  return std::exchange(journal_, {});
}

bool Draft::empty() const {
  bool empty = specs_.empty() && answers_.empty();
  each_noun([&]<class T>() { empty = empty && this->own<T>().empty(); });
  return empty;
}

Transaction Draft::transaction(model::WallTime time) const {
  Transaction whole{time, changes(), {}};
  for (const Answer& answer : answers_) whole.answered.push_back(answer.request);
  return whole;
}

std::vector<Change> Draft::changes() const {
  std::vector<Change> out;
  std::vector<Change> gone;
  std::set<model::SpecKey> brought;
  // A spec goes right before the first row that refers to it, because apply() drops unreferenced
  // specs. That row may be a task, if this same draft has replaced the spec.
  const auto bring = [&](const model::SpecKey& key) {
    const auto spec = specs_.find(key);
    if (spec == specs_.end() || !brought.insert(key).second) return;
    out.emplace_back(SpecRow{spec->first, spec->second});
  };
  each_noun([&]<class T>() {
    for (const auto& [id, row] : this->own<T>()) {
      if (row) {
        if constexpr (std::is_same_v<T, model::Service>) {
          bring({id, row->previous_spec_version});
          bring({id, row->spec_version});
        }
        if constexpr (std::is_same_v<T, model::Task>) bring({row->service, row->spec_version});
        out.emplace_back(Upsert<T>{row});
      } else if (base_.get(id)) {
        // A row created and erased within the draft never existed in the base.
        gone.emplace_back(store::erase(Noun<T>::kKind, id));
      }
    }
  });
  out.insert(out.end(), gone.rbegin(), gone.rend());
  return out;
}

Row<model::Cluster> Draft::cluster() const {
  if (!touched_cluster()) return base_.cluster();
  for (const auto& [id, row] : own<model::Cluster>()) {
    if (row) return row;
  }
  return nullptr;
}

Row<model::ServiceSpec> Draft::spec(const model::SpecKey& key) const {
  const auto it = specs_.find(key);
  return it == specs_.end() ? base_.spec(key) : it->second;
}

Row<AnsweredRequest> Draft::answered(model::RequestId id) const {
  for (const Answer& answer : answers_) {
    if (answer.request->id == id) return answer.request;
  }
  return base_.answered(id);
}

std::vector<Row<model::Node>> Draft::nodes_by_name(std::string_view name) const {
  const std::string wanted = lower_case(name);
  std::vector<Row<model::Node>> nodes = base_.nodes_by_name(name);
  std::erase_if(nodes, [&](const Row<model::Node>& row) { return touched(row->id); });
  for (const auto& [id, row] : own<model::Node>()) {
    const bool is =
        row && !wanted.empty() &&
        (lower_case(row->spec.name) == wanted || lower_case(row->description.hostname) == wanted);
    if (is) nodes.push_back(row);
  }
  std::sort(nodes.begin(), nodes.end(), [](const auto& a, const auto& b) { return a->id < b->id; });
  return nodes;
}

void Draft::each_task_of_service(model::ServiceId id, const Visit<model::Task>& visit) const {
  base_.each_task_of_service(id, [&](const Row<model::Task>& row) {
    if (!touched(row->id)) visit(row);
  });
  const auto it = tasks_by_service_.find(id);
  if (it == tasks_by_service_.end()) return;
  const TasksBySlot ids = it->second;  // a visitor may put tasks
  for (const auto& [slot, task_id] : ids) visit(own<model::Task>().at(task_id));
}

void Draft::each_task_of_slot(model::ServiceId id, model::Slot slot,
                              const Visit<model::Task>& visit) const {
  base_.each_task_of_slot(id, slot, [&](const Row<model::Task>& row) {
    if (!touched(row->id)) visit(row);
  });
  const auto it = tasks_by_service_.find(id);
  if (it == tasks_by_service_.end()) return;
  std::vector<model::TaskId> ids;  // a visitor may put tasks
  for (auto entry = it->second.lower_bound({slot, {}});
       entry != it->second.end() && entry->first == slot; ++entry) {
    ids.push_back(entry->second);
  }
  for (const model::TaskId task_id : ids) visit(own<model::Task>().at(task_id));
}

void Draft::each_task_of_node(model::NodeId id, const Visit<model::Task>& visit) const {
  base_.each_task_of_node(id, [&](const Row<model::Task>& row) {
    if (!touched(row->id)) visit(row);
  });
  const auto it = tasks_by_node_.find(id);
  if (it == tasks_by_node_.end()) return;
  const std::set<model::TaskId> ids = it->second;
  for (const model::TaskId task_id : ids) visit(own<model::Task>().at(task_id));
}

}  // namespace skep::store
