// The replicated state machine: tables of immutable rows, changed only by apply().
//
// apply() makes no decisions and can't fail. It stores rows with the raft index as their version,
// and maintains the indexes (tags; tasks by service, slot and node). It removes a spec row with
// its last reference. It also records answered requests, which expire by the entries' timestamps.
// The same entries produce byte-identical state everywhere; dump() and load() cover all of it
// except the indexes.
//
// Not thread-safe; use it on its owning thread, and give other threads a snapshot(). Returned rows
// stay valid forever.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <unordered_map>
#include <variant>

#include "core/store/state.hpp"
#include "core/store/transaction.hpp"
#include "core/store/view.hpp"

namespace skep::store {

// A table of the committed rows of type T (all tasks, for example), with lookup and iteration by
// id.
//
// Store inherits from one StoredRows for each object type, and Store::apply() changes the rows. All
// other indexes are members of Store, not of this class.
template <class T>
class StoredRows : public virtual RowsOf<T> {
 public:
  Row<T> find(IdOf<T> id) const final {
    const Row<T>* row = table.find(id);
    return row == nullptr ? nullptr : *row;
  }
  void walk_from(IdOf<T> from, const typename RowsOf<T>::Walk& visit) const final {
    table.walk(from, [&](const IdOf<T>&, const Row<T>& row) { return visit(row); });
  }

  TableOf<T> table;
};

template <class... Rows>
class Tables : public Rows... {};

class Store final : public View, private OfEachObjectType<Tables, StoredRows> {
 public:
  // Applies a committed transaction, and returns each changed row's old and new value, except for
  // rows that only had their timestamps adjusted after a clock jump. The store keeps no history.
  // Requires: `index` is greater than every earlier one.
  Applied apply(uint64_t index, const Transaction& transaction);

  // dump() takes a cheap snapshot that any thread may read. load() replaces the whole state;
  // `index` is the last applied index.
  State dump() const;
  void load(uint64_t index, State state);
  // Returns an immutable copy of the rows and indexes, without the record of answered requests. Any
  // thread may read and release the copy. Making it copies only about one pointer per hundred rows.
  std::shared_ptr<const View> snapshot() const;

  uint64_t applied_index() const { return applied_index_; }
  // The time of the last transaction. After load(), that of the last change to a node, service or
  // task.
  model::WallTime last_time() const { return time_; }
  // The store keeps only the outcomes of recent requests. For a request committed at or before this
  // raft index, answered() may return null although the request took effect.
  uint64_t forgotten_through() const { return forgotten_through_; }

  Row<model::Cluster> cluster() const override;
  Row<model::ServiceSpec> spec(const model::SpecKey& key) const override;
  Row<AnsweredRequest> answered(model::RequestId id) const override;
  std::set<model::IdBits> tagged_ids(Kind kind, std::string_view tag) const override;
  size_t weight(const model::SpecKey& key) const override;
  size_t weight_max(model::ServiceId id) const override;
  Totals totals() const override { return totals_; }
  std::vector<Row<model::ServiceSpec>> specs_of(model::ServiceId id) const override;
  std::optional<model::Slot> next_slot(model::ServiceId id,
                                       std::optional<model::Slot> after) const override;
  void each_task_of_service(model::ServiceId id, const Visit<model::Task>& visit) const override;
  void each_task_of_slot(model::ServiceId id, model::Slot slot,
                         const Visit<model::Task>& visit) const override;
  void each_task_of_node(model::NodeId id, const Visit<model::Task>& visit) const override;

  // Visits the nodes that have a manager status, in id order, without walking the others.
  void each_manager(const Visit<model::Node>& visit) const;
  size_t node_count() const { return stored<model::Node>().table.size(); }
  size_t task_count() const { return stored<model::Task>().table.size(); }

 private:
  template <class T>
  store::StoredRows<T>& stored() {
    return *this;
  }
  template <class T>
  const store::StoredRows<T>& stored() const {
    return *this;
  }

  // Updates the indexes below when a row is added (before null), changed or removed (after null).
  template <class T>
  void index(const Row<T>&, const Row<T>&) {}  // most types have no index
  void index(const Row<model::Node>& before, const Row<model::Node>& after);
  void index(const Row<model::Network>& before, const Row<model::Network>& after);
  void index(const Row<model::Service>& before, const Row<model::Service>& after);
  void index(const Row<model::Task>& before, const Row<model::Task>& after);
  template <class T>
  void index_tags(const Row<T>& before, const Row<T>& after);
  void index_all_tasks();

  template <class T>
  void put(const Upsert<T>& change, Applied& out);
  void put(const SpecRow& change, Applied& out);
  void put(const Erase& gone, Applied& out);
  template <class T>
  void erase(IdOf<T> id, Applied& out);
  void remember(const Transaction& transaction);
  void refer(const model::SpecKey& key, int64_t by);
  void weigh(const model::SpecKey& key, const model::ServiceSpec& spec);
  void drop_unreferenced_specs();

  uint64_t applied_index_ = 0;
  model::WallTime time_;
  Table<model::SpecKey, Row<model::ServiceSpec>> specs_;
  Table<model::SpecKey, size_t> weights_;  // of the specs that weigh more than 1
  Table<uint64_t, Row<AnsweredRequest>> answered_;

  // Indexes, derived from the rows. The indexes that the View interface needs have the type Table,
  // so that snapshot() can share their data instead of copying it.
  template <class... Parts>
  using Keys = Table<std::tuple<Parts...>, std::monostate>;
  Table<TagKey, std::monostate> tags_;
  Keys<model::ServiceId, model::Slot, model::TaskId> tasks_by_service_;
  Keys<model::NodeId, model::TaskId> tasks_by_node_;
  Totals totals_;
  std::map<model::SpecKey, uint64_t> spec_references_;
  // Request ids are random, so any of their bits serve as a hash. Never iterate over the map: its
  // order differs between managers.
  struct HashOfId {
    size_t operator()(model::RequestId id) const { return id.bits.low; }
  };
  struct AnswerPlace {
    uint64_t number = 0;  // its key in answered_
    uint64_t index = 0;   // of its entry, or of the snapshot that it came with
  };
  std::unordered_map<model::RequestId, AnswerPlace, HashOfId> answer_places_;
  uint64_t forgotten_through_ = 0;
  uint64_t first_answer_ = 0;
  uint64_t next_answer_ = 0;
  std::set<model::SpecKey> touched_specs_;  // within one apply
};

}  // namespace skep::store
