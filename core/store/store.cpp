// Applies transactions to the store's tables, and maintains the indexes, which depend only on rows.
// SPDX-License-Identifier: Apache-2.0
#include "core/store/store.hpp"

#include <algorithm>
#include <tuple>

#include "core/base/result.hpp"
#include "core/model/codec/codec.hpp"
#include "core/model/codec/spec_weight.hpp"
#include "core/rules/ties.hpp"
#include "core/store/clock_step.hpp"

namespace skep::store {
namespace {

template <class T>
Row<T> stamped(const Row<T>& row, const Row<T>& before, uint64_t index, model::WallTime time) {
  auto copy = std::make_shared<T>(*row);
  copy->meta.version = index;
  copy->meta.created_at = before ? before->meta.created_at : time;
  copy->meta.updated_at = time;
  return copy;
}

template <class T, class... Types>
constexpr bool kIsOneOf = (std::is_same_v<T, Types> || ...);

// Updates `total` (Totals::stored_bytes) when a row changes. Only the types listed below count; the
// other types have a limited number of rows.
template <class T>
void count_bytes(uint64_t& total, const Row<T>& before, const Row<T>& after) {
  if constexpr (kIsOneOf<T, model::Service, model::ServiceSpec, model::Config, model::Secret,
                         model::StackRevision, model::ClusterVolume>) {
    constexpr size_t kIndexBytes = 256;  // an estimate for a row's entries in tables and indexes
    if (after) total += kIndexBytes + sizeof(T) + codec::heap_bytes(*after);
    if (before) total -= kIndexBytes + sizeof(T) + codec::heap_bytes(*before);
  }
}

}  // namespace

std::vector<Row<model::Task>> View::tasks_of_slot(model::ServiceId id, model::Slot slot) const {
  std::vector<Row<model::Task>> tasks;
  each_task_of_slot(id, slot, [&](const Row<model::Task>& row) { tasks.push_back(row); });
  return tasks;
}

void Totals::count(const model::ServiceSpec* spec, int by) {
  if (spec == nullptr) return;
  const auto times = static_cast<uint64_t>(by);
  const uint64_t before = replicas;
  if (const auto* service = std::get_if<model::Replicated>(&spec->mode)) {
    replicas += times * service->replicas;
  } else if (const auto* job = std::get_if<model::ReplicatedJob>(&spec->mode)) {
    replicas += times * job->total_completions;
  } else {
    global_services += times;
  }
  // Most read-only binds tie nothing.
  ties += (replicas - before) * std::ranges::count_if(model::ties_of(*spec), [](const auto& tie) {
            return tie.kind != model::Tie::Kind::reading;
          });
}

void Totals::count(const model::Network* network, int by) {
  const model::NetworkSpec& spec = network->spec;
  size_t bytes = 0;
  const auto add = [&](const model::Labels& texts) {
    for (const auto& entry : texts)
      bytes += sizeof entry + entry.first.size() + entry.second.size();
  };
  for (const model::Labels* texts : {&spec.labels, &spec.options, &spec.auxiliary}) add(*texts);
  for (const model::Subnet& one : spec.more_subnets) add(one.auxiliary);
  subnets += static_cast<uint64_t>(by) * (1 + spec.more_subnets.size() + bytes / 1024);
}

Applied Store::apply(uint64_t index, const Transaction& transaction) {
  SKEP_ASSERT(index > applied_index_, "entries are applied in order, once");
  applied_index_ = index;
  time_ = transaction.time;
  if (transaction.stepped_from) {
    const ClockStep step{transaction.stepped_from, transaction.time};
    each_object_type([&]<class T>() { step.move(this->stored<T>().table); });
    step.move(answered_);
  }
  Applied out{index, transaction.time, {}};
  out.changes.reserve(transaction.changes.size());
  for (const Change& change : transaction.changes) {
    std::visit([&](const auto& one) { put(one, out); }, change);
  }
  drop_unreferenced_specs();
  remember(transaction);
  return out;
}

template <class T>
void Store::put(const Upsert<T>& change, Applied& out) {
  Row<T>& place = stored<T>().table.at(change.row->id);
  Row<T> after = stamped(change.row, place, out.version, out.time);
  index_tags(place, after);
  index(place, after);
  count_bytes(totals_.stored_bytes, place, after);
  out.changes.emplace_back(Replaced<T>{place, after});
  place = std::move(after);
}

void Store::put(const SpecRow& change, Applied&) {
  count_bytes(totals_.stored_bytes, spec(change.key), change.spec);
  specs_.at(change.key) = change.spec;
  weigh(change.key, *change.spec);
  touched_specs_.insert(change.key);
}

void Store::put(const Erase& gone, Applied& out) {
  if (gone.kind == Kind::spec) {
    const model::SpecKey key{{gone.id}, gone.version};
    count_bytes(totals_.stored_bytes, spec(key), {});
    specs_.erase(key);
  }
  each_object_type([&]<class T>() {
    if (gone.kind == ObjectType<T>::kKind) this->erase<T>(IdOf<T>{gone.id}, out);
  });
}

template <class T>
void Store::erase(IdOf<T> id, Applied& out) {
  Row<T> before = get(id);
  if (!before) return;
  stored<T>().table.erase(id);
  index_tags(before, Row<T>());
  index(before, Row<T>());
  count_bytes(totals_.stored_bytes, before, {});
  out.changes.emplace_back(Replaced<T>{std::move(before), nullptr});
}

// Records request outcomes and expires old ones. A request id can appear twice in the log, if a
// retry reached a leader that did not know it yet. The first outcome in log order wins.
void Store::remember(const Transaction& transaction) {
  for (const Row<AnsweredRequest>& request : transaction.answered) {
    if (!answer_places_.emplace(request->id, AnswerPlace{next_answer_, applied_index_}).second)
      continue;
    AnsweredRequest kept = *request;
    kept.at = transaction.time;
    answered_.at(next_answer_++) = std::make_shared<const AnsweredRequest>(std::move(kept));
  }
  while (first_answer_ < next_answer_) {
    const AnsweredRequest& oldest = **answered_.find(first_answer_);
    if (answered_.size() <= kAnswersMax && transaction.time - oldest.at < kAnswersKept) break;
    if (const auto place = answer_places_.extract(oldest.id))
      forgotten_through_ = place.mapped().index;
    answered_.erase(first_answer_++);
  }
}

State Store::dump() const {
  State state;
  each_object_type([&]<class T>() { state.rows<T>() = this->stored<T>().table; });
  state.specs = specs_;
  state.answered = answered_;
  return state;
}

std::shared_ptr<const View> Store::snapshot() const {
  const auto copy = std::make_shared<Store>();
  each_object_type([&]<class T>() { copy->stored<T>() = this->stored<T>(); });
  copy->specs_ = specs_;
  copy->weights_ = weights_;
  copy->tags_ = tags_;
  copy->totals_ = totals_;
  copy->tasks_by_service_ = tasks_by_service_;
  copy->tasks_by_node_ = tasks_by_node_;
  return copy;
}

void Store::load(uint64_t index_loaded, State state) {
  *this = Store();
  applied_index_ = index_loaded;
  specs_ = std::move(state.specs);
  specs_.each([this](const model::SpecKey& key, const auto& spec) {
    weigh(key, *spec);
    count_bytes(totals_.stored_bytes, {}, spec);
  });
  each_object_type([&]<class T>() {
    store::StoredRows<T>& rows = this->stored<T>();
    rows.table = std::move(state.rows<T>());
    if constexpr (std::is_same_v<T, model::Task>) {
      this->index_all_tasks();
    } else {
      rows.table.each([&](const IdOf<T>&, const Row<T>& row) {
        this->index_tags(Row<T>(), row);
        this->index(Row<T>(), row);
        count_bytes(totals_.stored_bytes, {}, row);
      });
    }
  });
  // Set the store's time to the latest update of any node, service or task. Other rows are ignored:
  // after the leader's clock was set back, they may still have a date in the future.
  const auto note_time = [this](auto, const auto& row) {
    time_ = std::max(time_, row->meta.updated_at);
  };
  stored<model::Node>().table.each(note_time);
  stored<model::Service>().table.each(note_time);
  stored<model::Task>().table.each(note_time);
  state.answered.each([&](uint64_t, const Row<AnsweredRequest>& request) {
    answer_places_[request->id] = {next_answer_, index_loaded};
    answered_.at(next_answer_++) = request;
  });
  if (answered_.size() >= kAnswersMax) forgotten_through_ = index_loaded;
  touched_specs_.clear();
}

template <class T>
void Store::index_tags(const Row<T>& before, const Row<T>& after) {
  const Tags had = before ? tags_of(*this, *before) : Tags();
  const Tags has = after ? tags_of(*this, *after) : Tags();
  if (had == has) return;
  for (const std::string& tag : had) tags_.erase({ObjectType<T>::kKind, tag, before->id.bits});
  for (const std::string& tag : has) tags_.at({ObjectType<T>::kKind, tag, after->id.bits});
}

void Store::index(const Row<model::Node>&, const Row<model::Node>&) {
  totals_.nodes = node_count();
}

void Store::index(const Row<model::Network>& before, const Row<model::Network>& after) {
  if (!before) totals_.count(after.get(), 1);
  if (!after) totals_.count(before.get(), -1);
}

void Store::index(const Row<model::Service>& before, const Row<model::Service>& after) {
  if (after) {
    totals_.count(spec_of(*after).get(), static_cast<int>(weight_of(*after)));
    refer({after->id, after->spec_version}, 1);
    if (after->previous_spec_version != 0) refer({after->id, after->previous_spec_version}, 1);
  }
  if (before) {
    totals_.count(spec_of(*before).get(), -static_cast<int>(weight_of(*before)));
    refer({before->id, before->spec_version}, -1);
    if (before->previous_spec_version != 0) refer({before->id, before->previous_spec_version}, -1);
  }
}

void Store::index(const Row<model::Task>& before, const Row<model::Task>& after) {
  if (before && after && before->node == after->node && before->slot == after->slot &&
      before->spec_version == after->spec_version) {
    return;
  }
  if (before) {
    tasks_by_service_.erase({before->service, before->slot, before->id});
    if (before->node) tasks_by_node_.erase({before->node, before->id});
  }
  if (after) {
    tasks_by_service_.at({after->service, after->slot, after->id});
    if (after->node) tasks_by_node_.at({after->node, after->id});
    refer({after->service, after->spec_version}, 1);
  }
  if (before) refer({before->service, before->spec_version}, -1);
}

// Builds the task indexes. Sorts the keys first: a Table packs its pages fully only if keys are
// inserted in ascending order.
void Store::index_all_tasks() {
  std::vector<std::tuple<model::ServiceId, model::Slot, model::TaskId>> by_slot;
  std::vector<std::tuple<model::NodeId, model::TaskId>> by_node;
  by_slot.reserve(task_count());
  by_node.reserve(task_count());
  stored<model::Task>().table.each([&](model::TaskId id, const Row<model::Task>& row) {
    by_slot.emplace_back(row->service, row->slot, id);
    if (row->node) by_node.emplace_back(row->node, id);
    refer({row->service, row->spec_version}, 1);
  });
  std::sort(by_slot.begin(), by_slot.end());
  std::sort(by_node.begin(), by_node.end());
  for (const auto& key : by_slot) tasks_by_service_.at(key);
  for (const auto& key : by_node) tasks_by_node_.at(key);
}

void Store::refer(const model::SpecKey& key, int64_t by) {
  uint64_t& references = spec_references_[key];
  references += static_cast<uint64_t>(by);
  if (references == 0) {
    spec_references_.erase(key);
    touched_specs_.insert(key);
  }
}

void Store::weigh(const model::SpecKey& key, const model::ServiceSpec& spec) {
  if (const size_t found = codec::spec_weight(spec); found > 1) weights_.at(key) = found;
}

size_t Store::weight(const model::SpecKey& key) const {
  const size_t* found = weights_.find(key);
  return found == nullptr ? 1 : *found;
}

size_t Store::weight_max(model::ServiceId id) const {
  size_t most = 1;
  weights_.walk({id, 0}, [&](const model::SpecKey& key, size_t one) {
    if (key.service == id) most = std::max(most, one);
    return key.service == id;
  });
  return most;
}

void Store::drop_unreferenced_specs() {
  for (const model::SpecKey& key : touched_specs_) {
    if (spec_references_.count(key) != 0) continue;
    count_bytes(totals_.stored_bytes, spec(key), {});
    specs_.erase(key);
    weights_.erase(key);
  }
  touched_specs_.clear();
}

Row<model::Cluster> Store::cluster() const {
  Row<model::Cluster> one;
  stored<model::Cluster>().table.each([&](const auto&, const auto& row) { one = row; });
  return one;
}

Row<model::ServiceSpec> Store::spec(const model::SpecKey& key) const {
  const Row<model::ServiceSpec>* spec = specs_.find(key);
  return spec == nullptr ? nullptr : *spec;
}

Row<AnsweredRequest> Store::answered(model::RequestId id) const {
  const auto it = answer_places_.find(id);
  return it == answer_places_.end() ? nullptr : *answered_.find(it->second.number);
}

std::set<model::IdBits> Store::tagged_ids(Kind kind, std::string_view tag) const {
  std::set<model::IdBits> ids;
  tags_.walk({kind, std::string(tag), {}}, [&](const TagKey& key, std::monostate) {
    if (std::get<Kind>(key) != kind || std::get<std::string>(key) != tag) return false;
    ids.insert(ids.end(), std::get<model::IdBits>(key));
    return true;
  });
  return ids;
}

std::vector<Row<model::ServiceSpec>> Store::specs_of(model::ServiceId id) const {
  std::vector<Row<model::ServiceSpec>> specs;
  specs_.walk({id, 0}, [&](const model::SpecKey& key, const Row<model::ServiceSpec>& spec) {
    if (key.service == id) specs.push_back(spec);
    return key.service == id;
  });
  return specs;
}

std::optional<model::Slot> Store::next_slot(model::ServiceId id,
                                            std::optional<model::Slot> after) const {
  std::optional<model::Slot> next;
  const std::tuple from(id, after.value_or(model::Slot()),
                        after ? kAfterAllTasks : model::TaskId());
  tasks_by_service_.walk(from, [&](const auto& key, std::monostate) {
    if (std::get<model::ServiceId>(key) == id) next = std::get<model::Slot>(key);
    return false;
  });
  return next;
}

void Store::each_manager(const Visit<model::Node>& visit) const {
  for (const Row<model::Node>& manager : tagged<model::Node>(kManagerTag)) visit(manager);
}

void Store::each_task_of_service(model::ServiceId id, const Visit<model::Task>& visit) const {
  tasks_by_service_.walk({id, 0, model::TaskId()}, [&](const auto& key, std::monostate) {
    if (std::get<model::ServiceId>(key) != id) return false;
    visit(*stored<model::Task>().table.find(std::get<model::TaskId>(key)));
    return true;
  });
}

void Store::each_task_of_slot(model::ServiceId id, model::Slot slot,
                              const Visit<model::Task>& visit) const {
  tasks_by_service_.walk({id, slot, model::TaskId()}, [&](const auto& key, std::monostate) {
    if (std::get<model::ServiceId>(key) != id || std::get<model::Slot>(key) != slot) return false;
    visit(*stored<model::Task>().table.find(std::get<model::TaskId>(key)));
    return true;
  });
}

void Store::each_task_of_node(model::NodeId id, const Visit<model::Task>& visit) const {
  tasks_by_node_.walk({id, model::TaskId()}, [&](const auto& key, std::monostate) {
    if (std::get<model::NodeId>(key) != id) return false;
    visit(*stored<model::Task>().table.find(std::get<model::TaskId>(key)));
    return true;
  });
}

}  // namespace skep::store
