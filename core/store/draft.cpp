// Implements Draft: reads fall through to the base View unless the draft has changed the row.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/draft.hpp"

#include <algorithm>

#include "core/model/codec/spec_weight.hpp"
#include "core/store/store.hpp"

namespace skep::store {
namespace {

// Returns the table and id of a changed row.
struct Touched {
  template <class T>
  std::pair<Kind, model::IdBits> operator()(const Replaced<T>& change) const {
    return {ObjectType<T>::kKind, change.row().id.bits};
  }
};

}  // namespace

void Draft::put(model::Cluster row) {
  const Row<model::Cluster> present = cluster();
  if (present && present->id != row.id) erase(present->id);
  put<model::Cluster>(std::move(row));
}

void Draft::put_spec(const model::SpecKey& key, model::ServiceSpec spec) {
  weights_[key] = codec::spec_weight(spec);
  specs_[key] = std::make_shared<model::ServiceSpec>(std::move(spec));
}

void Draft::set_tags(Kind kind, model::IdBits id, Tags tags, bool present) {
  for (std::string& tag : tags) tags_[{kind, std::move(tag), id}] = present;
}

void Draft::index(const Row<model::Node>& before, const Row<model::Node>& after) {
  if (!before) ++totals_.nodes;
  if (!after) --totals_.nodes;
}

void Draft::index(const Row<model::Network>& before, const Row<model::Network>& after) {
  if (!before) totals_.count(after.get(), 1);
  if (!after) totals_.count(before.get(), -1);
}

void Draft::index(const Row<model::Service>& before, const Row<model::Service>& after) {
  writes_ += weight_of(after ? *after : *before) - 1;
  if (before) totals_.count(spec_of(*before).get(), -static_cast<int>(weight_of(*before)));
  if (after) totals_.count(spec_of(*after).get(), static_cast<int>(weight_of(*after)));
}

void Draft::index(const Row<model::Task>& before, const Row<model::Task>& after) {
  writes_ += weight_of(after ? *after : *before) - 1;
  if (before) {
    if (!after || after->slot != before->slot)
      tasks_by_service_[before->service].erase({before->slot, before->id});
    if (before->node) tasks_by_node_.erase({before->node, before->id});
  }
  if (after) {
    tasks_by_service_[after->service].emplace(after->slot, after->id);
    if (after->node) tasks_by_node_.emplace(after->node, after->id);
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
  answered_[id] = answer.request;
  answers_.push_back(std::move(answer));
}

void Draft::repeat_changes_of(Draft& scratch) {
  for (const RowChange& row : scratch.take_journal()) {
    std::visit(
        [&]<class T>(const Replaced<T>& one) {
          if (!one.after) return erase_data(one.before->id);
          if constexpr (std::is_same_v<T, model::Service>) {
            const model::SpecKey key{one.after->id, one.after->spec_version};
            if (!spec(key)) put_spec(key, *scratch.spec(key));
          }
          if constexpr (kIsAboutData<T>) {
            put_data(*one.after);
          } else {
            put(*one.after);
          }
        },
        row);
  }
}

std::vector<RowChange> Draft::take_journal() {
  journal_answered_ = 0;
  return std::exchange(journal_, {});
}

bool Draft::empty() const {
  bool empty = specs_.empty() && answers_.empty();
  each_object_type([&]<class T>() { empty = empty && this->own<T>().empty(); });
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
  // Store::apply() drops specs that nothing refers to, so emit each new spec right before the first
  // object that refers to it. That object is usually the service. But if this draft has already
  // given the service an even newer spec, the object is a task.
  const auto bring = [&](const model::SpecKey& key) {
    const auto spec = specs_.find(key);
    if (spec == specs_.end() || !brought.insert(key).second) return;
    out.emplace_back(SpecRow{spec->first, spec->second});
  };
  each_object_type([&]<class T>() {
    for (const auto& [id, row] : this->own<T>()) {
      if (row) {
        if constexpr (std::is_same_v<T, model::Service>) {
          bring({id, row->previous_spec_version});
          bring({id, row->spec_version});
        }
        if constexpr (std::is_same_v<T, model::Task>) bring({row->service, row->spec_version});
        out.emplace_back(Upsert<T>{row});
      } else if (base_.get(id)) {
        // Emit an erase only if the object existed before this draft. An object that the draft both
        // created and erased needs no change.
        gone.emplace_back(store::erase(ObjectType<T>::kKind, id));
      }
    }
  });
  out.insert(out.end(), gone.rbegin(), gone.rend());
  return out;
}

Row<model::Cluster> Draft::cluster() const {
  if (own<model::Cluster>().empty()) return base_.cluster();
  for (const auto& [id, row] : own<model::Cluster>()) {
    if (row) return row;
  }
  return nullptr;
}

size_t Draft::weight(const model::SpecKey& key) const {
  const auto it = weights_.find(key);
  return it == weights_.end() ? base_.weight(key) : it->second;
}

size_t Draft::weight_max(model::ServiceId id) const {
  size_t most = base_.weight_max(id);
  for (auto it = weights_.lower_bound({id, 0}); it != weights_.end() && it->first.service == id;
       ++it)
    most = std::max(most, it->second);
  return most;
}

Row<model::ServiceSpec> Draft::spec(const model::SpecKey& key) const {
  visits_ += weight(key);
  const auto it = specs_.find(key);
  return it == specs_.end() ? base_.spec(key) : it->second;
}

Row<AnsweredRequest> Draft::answered(model::RequestId id) const {
  const auto it = answered_.find(id);
  return it == answered_.end() ? base_.answered(id) : it->second;
}

std::set<model::IdBits> Draft::tagged_ids(Kind kind, std::string_view tag) const {
  std::set<model::IdBits> ids = base_.tagged_ids(kind, tag);
  for (auto it = tags_.lower_bound({kind, std::string(tag), {}}); it != tags_.end(); ++it) {
    const auto& [its_kind, its_tag, id] = it->first;
    if (its_kind != kind || its_tag != tag) break;
    if (it->second) {
      ids.insert(id);
    } else {
      ids.erase(id);
    }
  }
  return ids;
}

std::vector<Row<model::ServiceSpec>> Draft::specs_of(model::ServiceId id) const {
  std::vector<Row<model::ServiceSpec>> specs = base_.specs_of(id);
  for (auto it = specs_.lower_bound({id, 0}); it != specs_.end() && it->first.service == id; ++it)
    specs.push_back(it->second);
  return specs;
}

std::optional<model::Slot> Draft::next_slot(model::ServiceId id,
                                            std::optional<model::Slot> after) const {
  const std::optional<model::Slot> next = base_.next_slot(id, after);
  const auto service = tasks_by_service_.find(id);
  if (service == tasks_by_service_.end()) return next;
  const TasksBySlot& tasks = service->second;
  const auto task = after ? tasks.upper_bound({*after, kAfterAllTasks}) : tasks.begin();
  if (task == tasks.end()) return next;
  return next ? std::min(*next, task->first) : task->first;
}

void Draft::each_task_of_service(model::ServiceId id, const Visit<model::Task>& visit) const {
  base_.each_task_of_service(id, [&](const Row<model::Task>& row) {
    ++visits_;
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
    ++visits_;
    if (!touched(row->id)) visit(row);
  });
  const std::vector keys(tasks_by_node_.lower_bound({id, {}}),
                         tasks_by_node_.upper_bound({id, kAfterAllTasks}));
  for (const auto& [node, task_id] : keys) visit(own<model::Task>().at(task_id));
}

}  // namespace skep::store
